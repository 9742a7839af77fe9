package ingestv1

// MaxBatchesInFlight is how many batches a feeder may have sent without an acknowledgement. Each batch counts as at least that part of
// Welcome.max_bytes_in_flight.
const MaxBatchesInFlight = 512
