/**
 * The server processes: {@link NodeDaemon} wires the components of a node together, and {@link
 * DiskServer} serves one disk.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.process;
