// Package deadpeer closes TCP connections whose peer has silently disappeared, for example after a
// power failure or a network partition. By default, TCP takes about 15 minutes to detect this.
package deadpeer
