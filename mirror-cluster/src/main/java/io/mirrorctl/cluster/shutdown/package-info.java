/**
 * The order in which hosts that shut down at the same time stop their services. See
 * docs/protocols/shutdown.md.
 *
 * <p>{@code ShutdownSequencer} is the entry point. It exchanges announcements with the other hosts
 * through {@code ShutdownAnnouncements}, and {@code ShutdownWaitRule} decides when a stage may
 * stop.
 */
@NullMarked
package io.mirrorctl.cluster.shutdown;

import org.jspecify.annotations.NullMarked;
