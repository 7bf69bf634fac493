package io.mirrorctl.dlm.lock;

import com.google.common.base.Preconditions;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.Bytes;

/**
 * The 64 bytes that are stored with a lock resource.
 *
 * <p>The block initially contains zeroes. It becomes invalid when an owner dies in mode PW or EX,
 * and valid again with the next write. An invalid block retains the content of the last write
 * (invariant I7).
 *
 * @param content exactly {@link #BYTES} bytes
 * @param valid false if an owner has died in mode PW or EX since the last write
 */
@Api
public record ValueBlock(Bytes content, boolean valid) {
  /** The size of every value block, in bytes. */
  public static final int BYTES = 64;

  /** The initial value of every resource. */
  public static final ValueBlock ZERO = new ValueBlock(Bytes.of(new byte[BYTES]), true);

  public ValueBlock {
    Preconditions.checkArgument(
        content.size() == BYTES, "a value block has %s bytes, not %s", BYTES, content.size());
  }

  /** Returns a copy with the same content that is marked as invalid. */
  ValueBlock invalid() {
    return new ValueBlock(content, false);
  }
}
