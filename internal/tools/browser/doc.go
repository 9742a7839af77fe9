// Package browsertest tests the web pages of `leasehold ui` in headless Chromium, against a real cluster, and takes screenshots.
// It is a separate module, so that the program does not depend on the libraries that drive the browser.
package browsertest
