/**
 * Decides when {@code mirrorctl upgrade} may restart the services of this host. {@code UpgradeTurn}
 * is the entry point.
 */
@NullMarked
package io.mirrorctl.cli.turn;

import org.jspecify.annotations.NullMarked;
