package io.mirrorctl.net;

import com.google.common.net.InetAddresses;
import java.net.InetAddress;

/**
 * Addresses that begin with the same bits: one, or those of a network.
 *
 * @param first some address of the range
 * @param bits how many they have in common
 */
public record AddressRange(InetAddress first, int bits) {

  public AddressRange {
    int most = first.getAddress().length * Byte.SIZE;
    if (bits < 0 || bits > most) {
      throw new IllegalArgumentException("/%d is not in /0../%d".formatted(bits, most));
    }
  }

  /**
   * Reads {@code 10.0.0.7}, {@code 10.0.0.0/24}, {@code fd00::7} or {@code fd00::/8}.
   *
   * @throws IllegalArgumentException saying what is wrong with the text
   */
  public static AddressRange parse(String text) {
    int slash = text.indexOf('/');
    try {
      InetAddress address = InetAddresses.forString(slash < 0 ? text : text.substring(0, slash));
      int all = address.getAddress().length * Byte.SIZE;
      String bits = slash < 0 ? Integer.toString(all) : text.substring(slash + 1);
      if (!bits.matches("[0-9]{1,3}")) {
        throw new IllegalArgumentException("behind the slash belongs a number of bits");
      }
      return new AddressRange(address, Integer.parseInt(bits));
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "\"%s\" is neither an address nor a network, such as 10.0.0.7, 10.0.0.0/24 or fd00::/8"
              .formatted(text),
          e);
    }
  }

  /** Whether an address is one of these. */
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
