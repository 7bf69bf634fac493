/** The boundary between the lock manager's loop and an application's callbacks and futures. */
@NullMarked
package io.mirrorctl.dlm.callback;

import org.jspecify.annotations.NullMarked;
