// Package hostgateway resolves "host-gateway" in a build's extra hosts. The worker
// publishes the address as a label, and its clients look it up there.
package hostgateway
