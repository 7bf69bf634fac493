package io.mirrorctl.net;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.Api;
import java.net.InetAddress;

/**
 * A range of IP addresses with a common prefix: either a single address or a network.
 *
 * @param first any address in the range
 * @param bits the prefix length in bits
 */
@Api
public record AddressRange(InetAddress first, int bits) {

  public AddressRange {
    int maxBits = first.getAddress().length * Byte.SIZE;
    if (bits < 0 || bits > maxBits) {
      throw new IllegalArgumentException(
          "the prefix length /%d is not between /0 and /%d".formatted(bits, maxBits));
    }
  }

  /**
   * Parses a range such as {@code 10.0.0.7}, {@code 10.0.0.0/24}, {@code fd00::7} or {@code
   * fd00::/8}.
   *
   * @throws IllegalArgumentException if the text is not a valid range; the message describes the
   *     problem
   */
  public static AddressRange parse(String text) {
    int slash = text.indexOf('/');
    try {
      InetAddress address = InetAddresses.forString(slash < 0 ? text : text.substring(0, slash));
      int maxBits = address.getAddress().length * Byte.SIZE;
      String bits = slash < 0 ? Integer.toString(maxBits) : text.substring(slash + 1);
      if (!bits.matches("[0-9]{1,3}")) {
        throw new IllegalArgumentException("the slash must be followed by a prefix length");
      }
      return new AddressRange(address, Integer.parseInt(bits));
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "\"%s\" is neither an address nor a network, such as 10.0.0.7, 10.0.0.0/24 or fd00::/8"
              .formatted(text),
          e);
    }
  }

  /** Returns whether the range contains the given address. */
  public boolean contains(InetAddress address) {
    byte[] ours = first.getAddress();
    byte[] other = address.getAddress();
    if (ours.length != other.length) {
      return false;
    }
    for (int bit = 0; bit < bits; bit++) {
      int mask = 0x80 >> (bit % Byte.SIZE);
      if (((ours[bit / Byte.SIZE] ^ other[bit / Byte.SIZE]) & mask) != 0) {
        return false;
      }
    }
    return true;
  }

  @Override
  public String toString() {
    return "%s/%d".formatted(InetAddresses.toAddrString(first), bits);
  }
}
