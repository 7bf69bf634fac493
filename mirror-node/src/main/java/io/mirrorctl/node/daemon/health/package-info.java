/**
 * The health model. Checks produce findings, {@code ProblemTracker} turns them into problems with a
 * history, and {@link NodeHealth} combines those with the problems of other nodes. Views display
 * the result and add no judgement of their own.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.daemon.health;

import org.jspecify.annotations.NullMarked;
