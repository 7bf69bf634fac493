/**
 * The scheduling and throttling of the actions that make members identical: resync, rebuild and
 * scrub.
 *
 * <p>API: {@link SyncThread}, {@link SyncProgress}, {@link SyncSpeed} and {@link ScrubReport}. The
 * rest may change in any release.
 */
package io.mirrorctl.core.resync;
