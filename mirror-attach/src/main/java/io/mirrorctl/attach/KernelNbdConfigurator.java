package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.common.base.CharMatcher;
import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;

/** Configures the kernel's NBD client through its generic netlink family. */
final class KernelNbdConfigurator {
  private static final int NETLINK_GENERIC = 16;

  private static final short REQUEST = 1;
  private static final short ACKNOWLEDGE = 4;
  private static final short ERROR = 2;

  private static final short CONTROLLER = 16;
  private static final byte GET_FAMILY = 3;
  private static final short FAMILY_ID = 1;
  private static final short FAMILY_NAME = 2;

  private static final byte CONNECT = 1;
  private static final byte RECONFIGURE = 3;
  private static final short INDEX = 1;
  private static final short SIZE_BYTES = 2;
  private static final short BLOCK_SIZE_BYTES = 3;
  private static final short TIMEOUT = 4;
  private static final short SERVER_FLAGS = 5;
  private static final short SOCKETS = 7;
  private static final short SOCKET_ITEM = 1;
  private static final short SOCKET_DESCRIPTOR = 1;

  private static final int HEADER_BYTES = 16;
  private static final int GENERIC_HEADER_BYTES = 4;

  private KernelNbdConfigurator() {}

  /** Creates a device that sends its requests to a socket. The kernel picks a free device. */
  static Path connect(NativeFileDescriptor requests, AttachedDeviceGeometry geometry)
      throws IOException {
    // FUA is not offered, so the kernel emulates a FUA write with a write and a flush.
    int flags =
        NbdProtocolConstants.FLAG_HAS_FLAGS
            | NbdProtocolConstants.FLAG_SEND_FLUSH
            | NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES
            | (geometry.discards() ? NbdProtocolConstants.FLAG_SEND_TRIM : 0);
    ByteBuffer descriptor =
        attribute(SOCKET_DESCRIPTOR, buffer(4).putInt(requests.descriptor()).flip());
    ByteBuffer settings =
        buffer(64)
            .put(longAttribute(SIZE_BYTES, geometry.bytes()))
            .put(longAttribute(BLOCK_SIZE_BYTES, geometry.sectorBytes()))
            .put(longAttribute(TIMEOUT, 0)) // Requests wait indefinitely.
            .put(longAttribute(SERVER_FLAGS, flags))
            .put(attribute(SOCKETS, attribute(SOCKET_ITEM, descriptor)))
            .flip();
    try (NativeFileDescriptor socket = NativeFileDescriptor.netlink(NETLINK_GENERIC)) {
      return Path.of(
          "/dev/nbd"
              + findAttribute(
                      request(socket, queryFamilyId(socket), REQUEST, CONNECT, settings), INDEX)
                  .getInt());
    }
  }

  private static short queryFamilyId(NativeFileDescriptor socket) throws IOException {
    ByteBuffer name = attribute(FAMILY_NAME, ByteBuffer.wrap("nbd\0".getBytes(US_ASCII)));
    return findAttribute(request(socket, CONTROLLER, REQUEST, GET_FAMILY, name), FAMILY_ID)
        .getShort();
  }

  private static ByteBuffer longAttribute(short type, long value) {
    return attribute(type, buffer(8).putLong(value).flip());
  }

  /** Changes the size of a device, even while it is in use. */
  static void resize(Path device, long bytes) throws IOException {
    int index = Integer.parseInt(CharMatcher.inRange('0', '9').retainFrom(device.toString()));
    try (NativeFileDescriptor socket = NativeFileDescriptor.netlink(NETLINK_GENERIC)) {
      short family = queryFamilyId(socket);
      ByteBuffer changes =
          buffer(20)
              .put(attribute(INDEX, buffer(4).putInt(index).flip()))
              .put(longAttribute(SIZE_BYTES, bytes))
              .flip();
      ByteBuffer _ = request(socket, family, (short) (REQUEST | ACKNOWLEDGE), RECONFIGURE, changes);
    }
  }

  private static ByteBuffer buffer(int bytes) {
    return ByteBuffer.allocate(bytes).order(ByteOrder.nativeOrder());
  }

  /** Encodes a netlink attribute. The length of the value must be a multiple of four. */
  private static ByteBuffer attribute(short type, ByteBuffer value) {
    short length = (short) (4 + value.remaining());
    return buffer(length).putShort(length).putShort(type).put(value).flip();
  }

  /** Sends a netlink request and returns the attributes of the reply. */
  private static ByteBuffer request(
      NativeFileDescriptor socket, short type, short flags, byte command, ByteBuffer attributes)
      throws IOException {
    int length = HEADER_BYTES + GENERIC_HEADER_BYTES + attributes.remaining();
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment memory = arena.allocate(8192);
      ByteBuffer message = memory.asByteBuffer().order(ByteOrder.nativeOrder());
      message.putInt(length).putShort(type).putShort(flags).putInt(1).putInt(0);
      message.put(command).put((byte) 1).putShort((short) 0).put(attributes);
      socket.send(memory, length);
      int received = socket.receive(memory);
      int error = message.getShort(4) == ERROR ? -message.getInt(HEADER_BYTES) : 0;
      if (error != 0) {
        throw new IOException("the kernel's NBD client rejected the request with errno " + error);
      }
      int start = HEADER_BYTES + GENERIC_HEADER_BYTES;
      byte[] rest = new byte[received - start];
      message.get(start, rest);
      return ByteBuffer.wrap(rest).order(ByteOrder.nativeOrder());
    }
  }

  private static ByteBuffer findAttribute(ByteBuffer attributes, short wanted) throws IOException {
    while (attributes.remaining() >= 4) {
      int start = attributes.position();
      int length = attributes.getShort();
      if (attributes.getShort() == wanted) {
        return attributes;
      }
      attributes.position(start + (length + 3) / 4 * 4);
    }
    throw new IOException("the reply of the kernel's NBD client is incomplete; use --via fuse");
  }
}
