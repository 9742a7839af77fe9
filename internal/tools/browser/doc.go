// Package browsertest tests the page of `leasehold ui` in headless Chromium, on a real cluster, and takes its pictures. It is a module of its
// own, so that the program does not depend on what drives a browser.
package browsertest
