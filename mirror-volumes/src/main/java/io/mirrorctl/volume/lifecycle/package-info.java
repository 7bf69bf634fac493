/** Creates, grows and deletes volumes, and adopts files that no record names. */
@NullMarked
package io.mirrorctl.volume.lifecycle;

import org.jspecify.annotations.NullMarked;
