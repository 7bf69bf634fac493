/**
 * The control socket. {@link ControlServer} is the node's side, and {@link NodeClient} is the
 * command's side.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.control;
