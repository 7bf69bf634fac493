/**
 * The events of a node. {@link NodeEventFactory} creates them with their messages, and {@link
 * EventFeed} delivers them to all listeners.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.events;
