/** Sends the log of the lock manager to SLF4J. */
@NullMarked
package io.mirrorctl.dlm.log;

import org.jspecify.annotations.NullMarked;
