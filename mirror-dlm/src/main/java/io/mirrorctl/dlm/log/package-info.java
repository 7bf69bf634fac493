/**
 * Sends the log of the lock manager to SLF4J.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.dlm.log;

import org.jspecify.annotations.NullMarked;
