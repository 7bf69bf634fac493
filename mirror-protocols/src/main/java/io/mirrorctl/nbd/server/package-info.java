/**
 * The NBD server. {@link NbdServer} accepts a {@link NbdServerConnection}. After the {@link
 * NbdServerHandshake}, a {@link NbdTransmissionSession} reads requests, executes them on the device
 * of an {@link Export}, and sends the replies. {@link DiskFencingEnforcer} decides which clients
 * may use the disk of a disk server, and {@link AttachedClient} decides which host may have an
 * array attached. A {@link ServedPool} supplies the exports of a pool's server.
 */
package io.mirrorctl.nbd.server;
