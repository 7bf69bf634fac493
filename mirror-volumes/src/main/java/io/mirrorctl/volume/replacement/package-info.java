/** Replaces the lost members of a volume, and removes the files that they leave behind. */
@NullMarked
package io.mirrorctl.volume.replacement;

import org.jspecify.annotations.NullMarked;
