package io.mirrorctl.attach.worker;

import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.nbd.NbdProtocolConstants;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * A channel that serves the kernel's NBD client over a stream socket. The socket outlives the
 * worker process.
 *
 * <p>A new worker must know exactly how many bytes the previous worker transferred. However, the
 * return value of a system call is lost when the calling process dies. The system calls {@code
 * recvmmsg} and {@code sendmmsg} also store the byte count in their {@code mmsghdr} argument. This
 * class therefore keeps an {@code mmsghdr} in each slot of the request log, where it survives the
 * worker. The padding bytes of the {@code mmsghdr} hold the running total of bytes that earlier
 * calls have transferred. The latest byte count and the running total are adjacent, so that a
 * single memory write updates both.
 */
final class NbdChannel implements KernelBlockRequestChannel {
  // Offsets in the slot's message area.
  private static final int MSG_IOV = 16;
  private static final int MSG_IOVLEN = 24;
  private static final int MSG_LEN = 56;
  private static final int EARLIER_BYTES = 60;
  private static final int HEADER = 64;
  private static final int FLAGS = HEADER + 4;
  private static final int COMMAND = HEADER + 6;
  private static final int COOKIE = HEADER + 8;
  private static final int OFFSET = HEADER + 16;
  private static final int LENGTH = HEADER + 24;
  private static final int REPLY = 96;

  private static final int MSG_DONTWAIT = 0x40;
  private static final int MSG_NOSIGNAL = 0x4000;
  private static final int EARLIER_BYTES_SHIFT =
      ByteOrder.nativeOrder() == ByteOrder.LITTLE_ENDIAN ? 32 : 0;

  private final NativeFileDescriptor socket;
  private final RequestLog log;
  private final ByteBuffer memory;
  private final ByteBuffer wire;
  private final IoVector vector = new IoVector();
  private boolean closed;

  NbdChannel(NativeFileDescriptor socket, RequestLog log) {
    this.socket = socket;
    this.log = log;
    this.memory = log.memory();
    this.wire = memory.duplicate().order(ByteOrder.BIG_ENDIAN);
  }

  @Override
  public ReceiveResult receive(KernelRequest request) {
    int message = log.messageStart(request);
    if (!transfer(
        LibcFunction.RECVMMSG, request, 0, HEADER, NbdProtocolConstants.REQUEST_BYTES, 0)) {
      return incomplete();
    }
    checkState(
        wire.getInt(message + HEADER) == NbdProtocolConstants.REQUEST_MAGIC,
        "the kernel's NBD stream is corrupt");
    int command = wire.getShort(message + COMMAND);
    if (command == NbdProtocolConstants.CMD_DISC) {
      return ReceiveResult.CLOSED;
    }
    request.kind = kind(command, wire.getShort(message + FLAGS));
    request.offset = wire.getLong(message + OFFSET);
    request.length = Integer.toUnsignedLong(wire.getInt(message + LENGTH));
    if (transferred(request) == NbdProtocolConstants.REQUEST_BYTES
        && !log.assignPages(request, request.dataBytes())) {
      return ReceiveResult.NO_ROOM;
    }
    return transfer(
            LibcFunction.RECVMMSG,
            request,
            0,
            HEADER,
            NbdProtocolConstants.REQUEST_BYTES,
            payloadBytes(request))
        ? ReceiveResult.REQUEST
        : incomplete();
  }

  private ReceiveResult incomplete() {
    return closed ? ReceiveResult.CLOSED : ReceiveResult.NOTHING;
  }

  private static KernelRequest.Kind kind(int command, int flags) {
    return switch (command) {
      case NbdProtocolConstants.CMD_READ -> KernelRequest.Kind.READ;
      case NbdProtocolConstants.CMD_WRITE -> KernelRequest.Kind.WRITE;
      case NbdProtocolConstants.CMD_FLUSH -> KernelRequest.Kind.FLUSH;
      case NbdProtocolConstants.CMD_TRIM -> KernelRequest.Kind.DISCARD;
      case NbdProtocolConstants.CMD_WRITE_ZEROES ->
          (flags & NbdProtocolConstants.CMD_FLAG_NO_HOLE) != 0
              ? KernelRequest.Kind.ZERO
              : KernelRequest.Kind.DISCARD;
      default ->
          throw new IllegalStateException("the kernel sent the unknown NBD command " + command);
    };
  }

  @Override
  public boolean isReceiveStarted(KernelRequest request) {
    return transferred(request) > 0;
  }

  @Override
  public boolean reply(KernelRequest request) {
    int message = log.messageStart(request);
    wire.putInt(message + REPLY, NbdProtocolConstants.SIMPLE_REPLY_MAGIC)
        .putInt(message + REPLY + 4, request.errno);
    wire.putLong(message + REPLY + 8, wire.getLong(message + COOKIE));
    int dataBytes =
        request.errno == 0 && request.kind == KernelRequest.Kind.READ ? request.dataBytes() : 0;
    int before = NbdProtocolConstants.REQUEST_BYTES + payloadBytes(request);
    return transfer(
            LibcFunction.SENDMMSG,
            request,
            before,
            REPLY,
            NbdProtocolConstants.SIMPLE_REPLY_BYTES,
            dataBytes)
        || closed;
  }

  @Override
  public boolean isReplyStarted(KernelRequest request) {
    return transferred(request) > NbdProtocolConstants.REQUEST_BYTES + payloadBytes(request);
  }

  private static int payloadBytes(KernelRequest request) {
    return request.kind == KernelRequest.Kind.WRITE ? request.dataBytes() : 0;
  }

  private int transferred(KernelRequest request) {
    int message = log.messageStart(request);
    return memory.getInt(message + EARLIER_BYTES) + memory.getInt(message + MSG_LEN);
  }

  /**
   * Transfers the remaining bytes of a header and its data. Returns whether both the header and the
   * data have been transferred completely.
   *
   * @param before the number of bytes that this slot transfers before the header
   */
  private boolean transfer(
      LibcFunction call,
      KernelRequest request,
      int before,
      int header,
      int headerBytes,
      int dataBytes) {
    int message = log.messageStart(request);
    int total = transferred(request);
    int end = before + headerBytes + dataBytes;
    if (total >= end) {
      return true;
    }
    int headerDone = Math.min(total - before, headerBytes);
    int dataDone = total - before - headerDone;
    vector.set(
        log.address(message + header + headerDone),
        headerBytes - headerDone,
        log.address(log.dataStart(request) + dataDone),
        dataBytes - dataDone);
    memory
        .putLong(message + MSG_IOV, vector.address())
        .putLong(message + MSG_IOVLEN, IoVector.COUNT);
    memory.putLong(message + MSG_LEN, (long) total << EARLIER_BYTES_SHIFT);
    int result =
        call.call(socket.descriptor(), log.address(message), 1, MSG_DONTWAIT | MSG_NOSIGNAL, 0);
    closed |=
        result == -LibcFunction.EPIPE
            || result == -LibcFunction.ECONNRESET
            || (result > 0 && transferred(request) == total);
    checkState(
        closed || result > 0 || result == -LibcFunction.EAGAIN,
        "the kernel's NBD socket failed with errno %s",
        -result);
    return transferred(request) == end;
  }
}
