package io.mirrorctl.attach.failover;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.net.InetAddresses;
import java.io.IOException;
import java.math.BigInteger;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.InterfaceAddress;
import java.net.NetworkInterface;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** An IP address that moves between hosts together with an array's services. */
public record ServiceAddress(InetAddress address, int prefixLength) {
  private static final Pattern CIDR = Pattern.compile("([0-9a-fA-F.:]+)/([0-9]{1,3})");

  /**
   * Parses an address with its prefix length, such as {@code 10.0.0.50/24}.
   *
   * @throws IllegalArgumentException unless the text is an address that a host can have
   */
  public static ServiceAddress parse(String text) {
    Matcher parts = CIDR.matcher(text);
    checkArgument(
        parts.matches() && InetAddresses.isInetAddress(parts.group(1)),
        "--address %s: specify an IP address with its prefix length, such as 10.0.0.50/24",
        text);
    InetAddress address = InetAddresses.forString(parts.group(1));
    int length = Integer.parseInt(parts.group(2));
    int bits = address.getAddress().length * Byte.SIZE;
    checkArgument(
        length >= 1 && length <= bits,
        "--address %s: the prefix length must be between 1 and %s",
        text,
        bits);
    checkArgument(
        !address.isAnyLocalAddress()
            && !address.isLoopbackAddress()
            && !address.isLinkLocalAddress()
            && !address.isMulticastAddress()
            && !isReserved(address, length),
        "--address %s: this address is reserved; choose an unused address in the hosts' subnet",
        text);
    return new ServiceAddress(address, length);
  }

  /** Returns whether an address is the network or broadcast address of an IPv4 subnet. */
  private static boolean isReserved(InetAddress address, int prefixLength) {
    if (!(address instanceof Inet4Address) || prefixLength > 30) {
      return false;
    }
    int hostMask = -1 >>> prefixLength;
    int host = InetAddresses.coerceToInteger(address) & hostMask;
    return host == 0 || host == hostMask;
  }

  /** Returns whether a host with the given address can also have this one on its interface. */
  boolean isInSubnetOf(InetAddress other, int otherPrefixLength) {
    int hostBits = other.getAddress().length * Byte.SIZE - otherPrefixLength;
    return other.getClass() == address.getClass()
        && !other.equals(address)
        && !isReserved(address, otherPrefixLength)
        && network(other, hostBits).equals(network(address, hostBits));
  }

  private static BigInteger network(InetAddress address, int hostBits) {
    return InetAddresses.toBigInteger(address).shiftRight(hostBits);
  }

  /**
   * Returns the interface of this host with the smallest subnet that contains the address.
   *
   * @throws IOException if there is none
   */
  public NetworkInterface findInterface() throws IOException {
    Optional<NetworkInterface> best = Optional.empty();
    int longest = 0;
    for (NetworkInterface candidate : NetworkInterface.networkInterfaces().toList()) {
      for (InterfaceAddress own : candidate.getInterfaceAddresses()) {
        int length = own.getNetworkPrefixLength();
        if (length > longest && isInSubnetOf(own.getAddress(), length)) {
          best = Optional.of(candidate);
          longest = length;
        }
      }
    }
    return best.orElseThrow(() ->
        new IOException(
            "no interface of this host is in the subnet of %s; choose an unused address in a subnet that ip address lists"
                .formatted(this)));
  }

  /** Returns whether the guard of an array on this host was last told to configure this address. */
  public boolean isGuardedFor(String array) throws IOException {
    return FailoverDirectory.of(array)
        .read(FailoverDirectory.File.ADDRESS)
        .filter(text -> text.startsWith(this + " "))
        .isPresent();
  }

  @Override
  public String toString() {
    return InetAddresses.toAddrString(address) + "/" + prefixLength;
  }
}
