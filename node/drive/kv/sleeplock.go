package kv

// sleepLock is a mutex whose holder may sleep. Waiting for a sync.Mutex would stop the fake clock of the
// simulation, so that the holder would never wake up. It must have a capacity of one.
type sleepLock chan struct{}

// Lock waits for the lock.
func (l sleepLock) Lock() { l <- struct{}{} }

// Unlock releases the lock.
func (l sleepLock) Unlock() { <-l }

// TryLock takes the lock if it is free, and reports whether it did.
func (l sleepLock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}
