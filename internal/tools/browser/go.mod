// The path is below cmd/leasehold, so that the tests may use its internal packages. go.work says where those are.
module github.com/leasehold/leasehold/cmd/leasehold/browsertest

go 1.27.5

require (
	github.com/chromedp/cdproto v0.162.11
	github.com/chromedp/chromedp v0.25.3
)

require github.com/go-json-experiment/json v0.0.0-20260213210345-44df1a37e875 // indirect
