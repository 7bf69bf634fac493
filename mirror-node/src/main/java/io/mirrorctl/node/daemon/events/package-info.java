/**
 * What happens on a node: {@link Events} puts it into words, and {@link EventFeed} delivers it to
 * all listeners.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.events;
