/**
 * What servers of block devices have in common, whatever protocol they speak: sockets, the threads,
 * memory and time of their connections, and the way of requests to a device and back.
 *
 * <p>API: {@link Endpoint}, {@link AddressRange} and {@link TlsKeys}. The rest may change in any
 * release.
 */
package io.mirrorctl.net;
