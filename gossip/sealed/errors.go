package sealed

import (
	"errors"
	"fmt"
)

var (
	// ErrNoKey indicates that the keyring lacks the key that sealed a value, or has no key with which
	// to seal one. A value whose key ID was altered also gives this error.
	ErrNoKey = errors.New("sealed: the encryption key is missing")

	// ErrInvalid indicates that a value fails authentication. It was altered, copied from another
	// space or map key, or written without this package.
	ErrInvalid = errors.New("sealed: the value is not authentic")
)

// A codecError hides the message of a codec's error, which may quote the plain text.
type codecError struct {
	message string
	cause   func() error // a function, so that reflection cannot print the cause
}

func hide(cause error) error {
	return &codecError{fmt.Sprintf("the codec returned a %T, whose text is withheld", cause), func() error { return cause }}
}

// hideDefault is like hide, but for an error of the default codec. It keeps the error's redacted
// message, if there is one.
func hideDefault(cause error) error {
	safe, ok := cause.(interface{ Redacted() string }) // a wrapped error comes from the user's code
	if !ok {
		return hide(cause)
	}
	return &codecError{safe.Redacted(), func() error { return cause }}
}

func (e *codecError) Error() string { return e.message }

// Is and As let a caller test for the cause. There is no Unwrap, because some loggers print every
// error in a chain.
func (e *codecError) Is(target error) bool { return errors.Is(e.cause(), target) }

func (e *codecError) As(target any) bool { return errors.As(e.cause(), target) }
