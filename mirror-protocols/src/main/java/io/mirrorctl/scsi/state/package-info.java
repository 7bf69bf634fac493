/**
 * The state of a logical unit that all its nodes share: reservations, mode settings, sanitize
 * progress and the roles of the nodes. {@link LunRecord} is that state, {@link LunRecordStore}
 * persists it, and {@link LunRecordAccessor} orders its changes against running commands. This
 * package does not know the commands.
 */
@NullMarked
package io.mirrorctl.scsi.state;

import org.jspecify.annotations.NullMarked;
