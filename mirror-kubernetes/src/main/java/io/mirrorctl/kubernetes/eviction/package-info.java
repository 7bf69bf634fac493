/** Deletes the pods of a host that has lost their volumes, so that they start on another one. */
@NullMarked
package io.mirrorctl.kubernetes.eviction;

import org.jspecify.annotations.NullMarked;
