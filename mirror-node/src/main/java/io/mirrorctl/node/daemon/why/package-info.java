/**
 * The commands {@code why} and {@code locks}. {@link Insight} collects what waits, and {@code
 * WaitChains} finds what it waits for.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.why;
