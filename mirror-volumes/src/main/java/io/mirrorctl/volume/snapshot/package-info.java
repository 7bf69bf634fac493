/** Takes, lists, schedules and deletes snapshots. */
@NullMarked
package io.mirrorctl.volume.snapshot;

import org.jspecify.annotations.NullMarked;
