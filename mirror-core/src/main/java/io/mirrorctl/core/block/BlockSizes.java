package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;

/**
 * The request sizes that a device accepts, in bytes. The three sizes are named as in the NBD
 * protocol.
 *
 * @param minimum the alignment of every offset and length; a power of two
 * @param preferred the size whose multiples perform best; a power of two
 * @param maximum the maximum length of a read or write request
 */
@Api
public record BlockSizes(int minimum, int preferred, int maximum) {

  public BlockSizes {
    checkArgument(Integer.bitCount(minimum) == 1, "minimum %s is not a power of two", minimum);
    checkArgument(
        Integer.bitCount(preferred) == 1, "preferred %s is not a power of two", preferred);
    checkArgument(
        minimum <= preferred && preferred <= maximum, "%s > %s > %s", minimum, preferred, maximum);
    checkArgument(maximum % minimum == 0, "maximum %s is not a multiple of %s", maximum, minimum);
  }
}
