/**
 * The status that a node or a disk server publishes. {@link HttpEndpoint} serves {@link Metric}s,
 * readiness and the status page of a {@link NodeStatusPublisher}.
 */
package io.mirrorctl.node.daemon.status;
