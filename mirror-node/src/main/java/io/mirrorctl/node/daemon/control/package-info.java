/**
 * The control socket. {@link ControlServer} is the node's side, and {@link NodeClient} is the
 * command's side.
 */
package io.mirrorctl.node.daemon.control;
