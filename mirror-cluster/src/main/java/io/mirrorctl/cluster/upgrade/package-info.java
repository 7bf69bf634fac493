/**
 * The reservation by which hosts take turns to restart their services. See
 * docs/protocols/upgrade.md.
 *
 * <p>{@code TurnTaker} is the entry point, and {@code TurnRecord} is the stored reservation.
 */
@NullMarked
package io.mirrorctl.cluster.upgrade;

import org.jspecify.annotations.NullMarked;
