// Package control is the client of Kea's command API, over a unix socket, HTTP or HTTPS. It owns the commands and their answers, and derives from
// them Kea's clock, its reloads and its links. It never asks by itself: package keastate polls, and package pages lists.
package control
