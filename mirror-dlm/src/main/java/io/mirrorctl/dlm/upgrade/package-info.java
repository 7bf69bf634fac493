/**
 * The reservation by which hosts take turns to restart their services. See
 * docs/protocols/upgrade.md.
 *
 * <p>{@code TurnTaker} is the entry point, and {@code TurnRecord} is the stored reservation.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.dlm.upgrade;

import org.jspecify.annotations.NullMarked;
