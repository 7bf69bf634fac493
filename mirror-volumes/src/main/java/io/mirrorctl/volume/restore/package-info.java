/** Reads snapshots, to roll back, clone, export or check them, and imports images. */
@NullMarked
package io.mirrorctl.volume.restore;

import org.jspecify.annotations.NullMarked;
