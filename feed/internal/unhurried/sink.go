package unhurried

import "context"

// Sink is a feed.Sink that holds renewals back, to send them together.
type Sink interface {
	// UnhurriedReceipt is like Receipt, but renewals may still wait.
	UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error)
	// HoldsRenewals reports whether the last flush has not been sent yet.
	HoldsRenewals() bool
}

// Receipter is the part of a feed.Sink that gives receipts.
type Receipter interface {
	Receipt(ctx context.Context) (<-chan struct{}, error)
}

// Receipt returns a receipt of the sink. It hurries renewals only if somebody waits.
func Receipt(ctx context.Context, sink Receipter, somebodyWaits bool) (<-chan struct{}, error) {
	if s, ok := sink.(Sink); ok && !somebodyWaits {
		return s.UnhurriedReceipt(ctx)
	}
	return sink.Receipt(ctx)
}

// HoldsRenewals reports whether the last flush has not been sent yet. Then it is no reason to delay the next.
func HoldsRenewals(sink Receipter) bool {
	s, ok := sink.(Sink)
	return ok && s.HoldsRenewals()
}
