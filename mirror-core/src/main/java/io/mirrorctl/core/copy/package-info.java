/** Verified reading of snapshots, and the filling of new volumes; see docs/protocols/copies.md. */
@NullMarked
package io.mirrorctl.core.copy;

import org.jspecify.annotations.NullMarked;
