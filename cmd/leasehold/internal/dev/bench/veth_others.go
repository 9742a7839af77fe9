//go:build !linux

package bench

import "errors"

func (s *otherServer) startBehindVeth() error { return errors.ErrUnsupported }
