/** Both sides of the replication of a volume to another site; see docs/protocols/replicas.md. */
@NullMarked
package io.mirrorctl.volume.replica;

import org.jspecify.annotations.NullMarked;
