/**
 * The health model of a node. Checks produce findings, and {@code HealthProblemTracker} turns the
 * findings into problems with a history. {@link NodeHealthMonitor} combines this node's problems
 * with the problems of other nodes. Status displays show the result without evaluating anything
 * themselves.
 */
@NullMarked
package io.mirrorctl.node.daemon.health;

import org.jspecify.annotations.NullMarked;
