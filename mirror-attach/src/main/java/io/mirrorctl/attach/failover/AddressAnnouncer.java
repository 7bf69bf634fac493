package io.mirrorctl.attach.failover;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemorySegment;
import java.lang.invoke.MethodHandle;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.NetworkInterface;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.HexFormat;

/**
 * Announces to the local network that an address is now on this host, with a gratuitous ARP request
 * (RFC 5227) or an unsolicited neighbor advertisement (RFC 4861). Otherwise, clients would keep
 * sending to the previous host until their caches expire.
 */
@SuppressWarnings("restricted")
final class AddressAnnouncer {
  private static final int AF_PACKET = 17;
  private static final int SOCK_RAW = 3;
  private static final int SOCK_NONBLOCK = 0x800;
  private static final int SOCK_CLOEXEC = 0x80000;
  private static final int SOCKADDR_LL_BYTES = 20;
  private static final int MAC_BYTES = 6;
  private static final short ETHERTYPE_IPV4 = 0x0800;
  private static final short ETHERTYPE_ARP = 0x0806;
  private static final short ETHERTYPE_IPV6 = (short) 0x86dd;
  private static final byte ICMPV6 = 58;

  private static final MethodHandle SOCKET = function("socket", JAVA_INT, JAVA_INT, JAVA_INT);
  private static final MethodHandle SENDTO =
      function("sendto", JAVA_INT, ADDRESS, JAVA_LONG, JAVA_INT, ADDRESS, JAVA_INT);
  private static final MethodHandle CLOSE = function("close", JAVA_INT);

  private AddressAnnouncer() {}

  private static MethodHandle function(String name, MemoryLayout... parameters) {
    Linker linker = Linker.nativeLinker();
    return linker.downcallHandle(
        linker.defaultLookup().findOrThrow(name), FunctionDescriptor.of(JAVA_INT, parameters));
  }

  /** Sends one announcement. An interface that is not Ethernet needs none. */
  static void announce(InetAddress address, NetworkInterface link) throws IOException {
    byte[] mac = link.getHardwareAddress();
    if (mac != null && mac.length == MAC_BYTES && !send(frame(address, mac), link.getIndex())) {
      throw new IOException(
          "cannot send on %s; the link must be up, and the process needs CAP_NET_RAW"
              .formatted(link.getName()));
    }
  }

  /** Returns the Ethernet frame that announces an address. */
  static byte[] frame(InetAddress address, byte[] mac) {
    return address instanceof Inet4Address
        ? arpRequest(address.getAddress(), mac)
        : neighborAdvertisement(address.getAddress(), mac);
  }

  private static byte[] arpRequest(byte[] address, byte[] mac) {
    ByteBuffer frame = ByteBuffer.allocate(42);
    frame.put(HexFormat.of().parseHex("ffffffffffff")).put(mac).putShort(ETHERTYPE_ARP);
    frame.putShort((short) 1).putShort(ETHERTYPE_IPV4); // The hardware type is Ethernet.
    frame.put((byte) MAC_BYTES).put((byte) address.length).putShort((short) 1); // A request.
    return frame.put(mac).put(address).put(new byte[MAC_BYTES]).put(address).array();
  }

  private static byte[] neighborAdvertisement(byte[] address, byte[] mac) {
    short payloadBytes = 32;
    ByteBuffer frame = ByteBuffer.allocate(54 + payloadBytes);
    frame.put(HexFormat.of().parseHex("333300000001")).put(mac).putShort(ETHERTYPE_IPV6);
    frame.putInt(6 << 28).putShort(payloadBytes).put(ICMPV6).put((byte) 255);
    int addresses = frame.position();
    frame.put(address).put(InetAddress.ofLiteral("ff02::1").getAddress());
    frame.put((byte) 136).put((byte) 0); // The type and code of a neighbor advertisement.
    int checksum = frame.position();
    frame.putShort((short) 0).putInt(1 << 29).put(address); // The flag overrides cached entries.
    frame.put((byte) 2).put((byte) 1).put(mac); // The option "target link-layer address".
    int sum = payloadBytes + ICMPV6;
    for (int offset = addresses; offset < frame.capacity(); offset += Short.BYTES) {
      sum += Short.toUnsignedInt(frame.getShort(offset));
      sum = (sum & 0xffff) + (sum >>> 16);
    }
    return frame.putShort(checksum, (short) ~sum).array();
  }

  private static boolean send(byte[] frame, int interfaceIndex) {
    ByteBuffer link = ByteBuffer.allocate(SOCKADDR_LL_BYTES).order(ByteOrder.nativeOrder());
    link.putShort((short) AF_PACKET).put(frame, 2 * MAC_BYTES, Short.BYTES).putInt(interfaceIndex);
    try (Arena arena = Arena.ofConfined()) {
      int socket = (int) SOCKET.invokeExact(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
      if (socket < 0) {
        return false;
      }
      MemorySegment data = arena.allocateFrom(JAVA_BYTE, frame);
      MemorySegment target = arena.allocateFrom(JAVA_BYTE, link.array());
      int sent =
          (int) SENDTO.invokeExact(socket, data, data.byteSize(), 0, target, SOCKADDR_LL_BYTES);
      int _ = (int) CLOSE.invokeExact(socket);
      return sent == frame.length;
    } catch (Throwable t) {
      throw new AssertionError("sending an Ethernet frame", t);
    }
  }
}
