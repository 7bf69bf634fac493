/**
 * The {@code upgrade} command, which switches the running services of a host to the installed
 * version.
 *
 * <p>{@code HostUpgrade} defines the order of the steps. The classes named {@code *Check} run
 * before the first restart. {@code UnitRestarter} restarts the servers during the host's {@link
 * io.mirrorctl.cli.turn.UpgradeTurn}, and {@code AttachmentUpgrade} reloads the attachments. The
 * work is derived from the running processes, so a repeated command continues where the last one
 * stopped.
 */
@NullMarked
package io.mirrorctl.cli.upgrade;

import org.jspecify.annotations.NullMarked;
