/**
 * The server processes: {@link NodeDaemon} wires the components of a node together, and {@link
 * DiskServer} serves one disk.
 */
package io.mirrorctl.node.daemon.process;
