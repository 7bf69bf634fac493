/**
 * Messaging between nodes: broadcasts that every member of a lockspace applies in the same order.
 *
 * <p>API: {@link LockspaceChannel}, {@link BroadcastChannel}, {@link ChannelSettings}, {@link
 * MessageListener} and {@link ClusterMessage}. The rest may change in any release.
 */
package io.mirrorctl.dlm.message;
