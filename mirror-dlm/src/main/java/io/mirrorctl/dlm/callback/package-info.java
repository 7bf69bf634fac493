/**
 * The boundary between the lock manager's loop and an application's callbacks and futures.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.dlm.callback;

import org.jspecify.annotations.NullMarked;
