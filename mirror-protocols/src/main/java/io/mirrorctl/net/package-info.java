/**
 * Infrastructure shared by the block device servers, regardless of protocol: sockets, the threads,
 * memory limits and timeouts of connections, and the dispatch of requests to a device and of
 * replies back.
 */
package io.mirrorctl.net;
