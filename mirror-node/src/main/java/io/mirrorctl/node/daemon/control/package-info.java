/**
 * The control socket: {@link ControlServer} is the end of the node, {@link NodeClient} that of a
 * command.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.control;
