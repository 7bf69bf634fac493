/**
 * The events of a node. {@link NodeEventFactory} creates them with their messages, and {@link
 * EventFeed} delivers them to all listeners.
 */
package io.mirrorctl.node.daemon.events;
