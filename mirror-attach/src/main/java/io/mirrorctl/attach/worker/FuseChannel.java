package io.mirrorctl.attach.worker;

import static com.google.common.base.Preconditions.checkState;
import static java.util.Objects.requireNonNull;

import java.io.IOException;
import java.lang.foreign.Arena;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;
import org.jspecify.annotations.Nullable;

/**
 * A channel that serves the device as a FUSE file. Each system call transfers one whole message,
 * and the kernel ignores a second reply to a request.
 *
 * <p>Messages pass through {@link FusePipes}, so that killing the worker cannot fail a request. If
 * no pipe could be created for a device, its messages are copied directly.
 *
 * <p>A process that holds the FUSE descriptor must not open the FUSE file or query the file's
 * attributes. If a process is killed while it accesses its own FUSE file, the kernel keeps the
 * descriptor open and waits for a reply that never comes.
 */
public final class FuseChannel implements KernelBlockRequestChannel {
  public static final Path DEVICE = Path.of("/dev/fuse");

  // Opcodes.
  private static final int FORGET = 2;
  private static final int GETATTR = 3;
  private static final int OPEN = 14;
  private static final int READ = 15;
  private static final int WRITE = 16;
  private static final int STATFS = 17;
  private static final int RELEASE = 18;
  private static final int FSYNC = 20;
  private static final int INIT = 26;
  private static final int BATCH_FORGET = 42;
  private static final int FALLOCATE = 43;

  private static final int NOTIFY_STORE = 4;

  /** The bit that turns the ID of a request into the ID of an interrupt of that request. */
  private static final long INTERRUPT_BIT = 1;

  // The protocol version of Linux 5.2, and the flags of INIT and OPEN.
  private static final int MAJOR = 7;
  private static final int MINOR = 31;
  private static final int ASYNC_READ = 1;
  private static final int BIG_WRITES = 1 << 5;
  private static final int ASYNC_DIRECT_IO = 1 << 15;
  private static final int MAX_PAGES = 1 << 22;
  private static final int DIRECT_IO = 1;
  private static final int PARALLEL_DIRECT_WRITES = 1 << 6;

  // Flags of fallocate(2) and mount(2).
  private static final int KEEP_SIZE = 0x01;
  private static final int PUNCH_HOLE = 0x02;
  private static final int ZERO_RANGE = 0x10;
  private static final int MS_NOSUID = 2;
  private static final int MS_NODEV = 4;

  // Offsets in a request. The data of a write follows these MESSAGE_BYTES.
  private static final int OPCODE = 4;
  private static final int UNIQUE = 8;
  private static final int OFFSET = 48;
  private static final int LENGTH = 56;
  private static final int MODE = 64;
  private static final int INIT_READ_AHEAD = 48;
  private static final int INIT_FLAGS = 52;
  private static final int MESSAGE_BYTES = 80;

  private static final int REPLY_HEADER_BYTES = 16;
  private static final int REPLY_BYTES = 128;
  private static final int ROOT = 1;
  private static final int REGULAR_FILE = 0100600;
  private static final int MAX_BYTES = 1 << 20;
  private static final short MAX_IN_FLIGHT = 128;

  private final NativeFileDescriptor kernel;
  private final @Nullable FusePipes pipes;
  private final RequestLog log;
  private final ByteBuffer memory;
  private final AttachedDeviceGeometry geometry;
  private final IoVector vector = new IoVector();

  /**
   * The reply without its data. It lies within one page, which the kernel pins before it looks up
   * the request. A reply without data therefore needs no pipe.
   */
  private final ByteBuffer reply =
      LibcFunction.struct(2 * REPLY_BYTES).alignedSlice(REPLY_BYTES).order(ByteOrder.nativeOrder());

  private final long replyAddress = LibcFunction.address(reply);

  /** The number of bytes that the previous worker has left in the request pipe. */
  private int leftoverBytes;

  FuseChannel(
      NativeFileDescriptor kernel,
      @Nullable FusePipes pipes,
      RequestLog log,
      AttachedDeviceGeometry geometry) {
    this.kernel = kernel;
    this.pipes = pipes;
    this.leftoverBytes = pipes == null ? 0 : pipes.unreadBytes();
    this.log = log;
    this.memory = log.memory();
    this.geometry = geometry;
  }

  /**
   * Mounts a FUSE file over an existing file, and returns the descriptor from which the FUSE
   * requests are read.
   */
  public static NativeFileDescriptor mount(Path file) throws IOException {
    NativeFileDescriptor kernel = NativeFileDescriptor.open(DEVICE);
    String options =
        "fd=%s,rootmode=%o,user_id=0,group_id=0,max_read=%s"
            .formatted(kernel.descriptor(), REGULAR_FILE, MAX_BYTES);
    try (Arena arena = Arena.ofConfined()) {
      LibcFunction.check(
          "mounting " + file,
          LibcFunction.MOUNT.call(
              arena.allocateFrom("mirrorctl").address(),
              arena.allocateFrom(file.toString()).address(),
              arena.allocateFrom("fuse").address(),
              MS_NOSUID | MS_NODEV,
              arena.allocateFrom(options).address()));
      return kernel;
    } catch (IOException e) {
      kernel.close();
      throw e;
    }
  }

  @Override
  public ReceiveResult receive(KernelRequest request) {
    int message = log.messageStart(request);
    if (leftoverBytes > 0) {
      int length = memory.getInt(message);
      if (length == 0 && !log.assignPages(request, MAX_BYTES)) {
        return ReceiveResult.NO_ROOM;
      }
      selectMessage(request, length == 0 ? 0 : length - leftoverBytes);
      requireNonNull(pipes).read(vector, leftoverBytes);
      leftoverBytes = 0;
    }
    if (memory.getInt(message) != 0 && !awaitsReply(message)) {
      memory.putInt(message, 0);
    }
    while (true) {
      if (memory.getInt(message) == 0) { // A message starts with its length.
        if (!log.assignPages(request, MAX_BYTES)) {
          return ReceiveResult.NO_ROOM;
        }
        int result = readMessage(request);
        if (result < 0) {
          memory.putInt(message, 0);
          return switch (-result) {
            case LibcFunction.EAGAIN, LibcFunction.ENOENT -> ReceiveResult.NOTHING;
            case LibcFunction.ENODEV -> ReceiveResult.CLOSED;
            default ->
                throw new IllegalStateException(
                    "reading a FUSE request failed with errno " + -result);
          };
        }
      }
      if (parse(request, message)) {
        return ReceiveResult.REQUEST;
      }
      replyLocally(request, message);
      memory.putInt(message, 0);
    }
  }

  /** Copies the kernel's next message into the log. Returns its length, or a negated errno. */
  private int readMessage(KernelRequest request) {
    selectMessage(request, 0);
    if (pipes == null) {
      return LibcFunction.READV.call(kernel.descriptor(), vector.address(), IoVector.COUNT);
    }
    int result = pipes.fetchRequest();
    if (result > 0) {
      pipes.read(vector, result);
    }
    return result;
  }

  /** Points the vector at the log's space for a message, except for the bytes already copied. */
  private void selectMessage(KernelRequest request, int copiedBytes) {
    int header = Math.min(copiedBytes, MESSAGE_BYTES);
    int data = copiedBytes - header;
    vector.set(
        log.address(log.messageStart(request) + header),
        MESSAGE_BYTES - header,
        log.address(log.dataStart(request) + data),
        MAX_BYTES - data);
  }

  /**
   * Returns whether the kernel awaits a reply to a message that the previous worker left in the
   * log. Only such a message is known to be complete. Without pipes, the kernel copies the header
   * first. If the worker is killed and the kernel then cannot pin a later page, the kernel fails
   * the request, and the remaining pages still hold the data of earlier requests.
   *
   * <p>The probe is an empty reply to an interrupt of the request. The kernel rejects it with
   * {@code ENOENT} unless it has delivered the whole request, and otherwise ignores it.
   */
  private boolean awaitsReply(int message) {
    reply.position(REPLY_HEADER_BYTES);
    long interrupt = memory.getLong(message + UNIQUE) | INTERRUPT_BIT;
    return writeMessage(0, interrupt, replyAddress, 0) != -LibcFunction.ENOENT;
  }

  /**
   * Parses a FUSE message into the request. Returns false if the message needs no I/O on the array.
   */
  private boolean parse(KernelRequest request, int message) {
    request.offset = memory.getLong(message + OFFSET);
    request.length = memory.getInt(message + LENGTH);
    switch (memory.getInt(message + OPCODE)) {
      case READ -> {
        request.kind = KernelRequest.Kind.READ;
        request.length = Math.clamp(log.deviceBytes() - request.offset, 0, request.length);
        // The read's size is now known, so it may fit into a smaller gap in the log.
        boolean _ = log.assignPages(request, request.dataBytes());
      }
      case WRITE -> request.kind = KernelRequest.Kind.WRITE;
      case FSYNC -> request.kind = KernelRequest.Kind.FLUSH;
      case FALLOCATE -> {
        int mode = memory.getInt(message + MODE) & ~KEEP_SIZE;
        request.kind = mode == ZERO_RANGE ? KernelRequest.Kind.ZERO : KernelRequest.Kind.DISCARD;
        request.length = memory.getLong(message + LENGTH);
        return mode == ZERO_RANGE || (mode == PUNCH_HOLE && geometry.discards());
      }
      default -> {
        return false;
      }
    }
    return true;
  }

  private void replyLocally(KernelRequest request, int message) {
    reply.position(REPLY_HEADER_BYTES);
    int errno = 0;
    switch (memory.getInt(message + OPCODE)) {
      case FORGET, BATCH_FORGET -> {
        return;
      }
      case INIT ->
          putInit(memory.getInt(message + INIT_READ_AHEAD), memory.getInt(message + INIT_FLAGS));
      case GETATTR -> putAttributes();
      case STATFS -> putStatistics();
      case OPEN -> reply.putLong(0).putInt(DIRECT_IO | PARALLEL_DIRECT_WRITES).putInt(0);
      case RELEASE -> {}
      case FALLOCATE -> errno = LibcFunction.EOPNOTSUPP;
      default -> errno = LibcFunction.ENOSYS;
    }
    send(request, errno, 0);
  }

  @Override
  public boolean isReceiveStarted(KernelRequest request) {
    return memory.getInt(log.messageStart(request)) != 0;
  }

  @Override
  public boolean reply(KernelRequest request) {
    reply.position(REPLY_HEADER_BYTES);
    if (request.errno == 0 && request.kind == KernelRequest.Kind.WRITE) {
      reply.putInt(request.dataBytes()).putInt(0);
    }
    send(
        request,
        request.errno,
        request.errno == 0 && request.kind == KernelRequest.Kind.READ ? request.dataBytes() : 0);
    return true;
  }

  @Override
  public boolean isReplyStarted(KernelRequest request) {
    return false;
  }

  /**
   * Increases the size that the kernel has cached for the FUSE file. This is needed because a loop
   * device rejects reads beyond the cached size. Calling {@code stat} would not be reliable,
   * because the kernel discards the reported size if a write completes during the call. Instead,
   * this method stores a byte in the page cache at the file's new end. Doing so always extends the
   * file. The stored byte never reaches the array, and direct I/O does not read it.
   */
  @Override
  public void growTo(long bytes) throws IOException {
    if (bytes <= geometry.bytes()) {
      return;
    }
    reply.position(REPLY_HEADER_BYTES);
    reply.putLong(ROOT).putLong(bytes - 1).putInt(1).putInt(0).put((byte) 0);
    LibcFunction.check("extending the FUSE file", write(NOTIFY_STORE, 0, replyAddress, 0));
  }

  private void send(KernelRequest request, int errno, int dataBytes) {
    long unique = memory.getLong(log.messageStart(request) + UNIQUE);
    int result = write(-errno, unique, log.address(log.dataStart(request)), dataBytes);
    checkState(result >= 0, "a FUSE reply failed with errno %s", -result);
  }

  /**
   * Sends the message in the reply buffer, followed by the given data. No error is reported if the
   * request or the mount no longer exists.
   *
   * @param code the negated errno of a reply, or the code of a notification
   * @param unique the ID of the request, or 0 for a notification
   * @return a negated errno if the kernel refuses the message
   */
  private int write(int code, long unique, long dataAddress, int dataBytes) {
    int result = writeMessage(code, unique, dataAddress, dataBytes);
    return result == -LibcFunction.ENOENT || result == -LibcFunction.ENODEV ? 0 : result;
  }

  private int writeMessage(int code, long unique, long dataAddress, int dataBytes) {
    reply.putInt(0, reply.position() + dataBytes).putInt(4, code).putLong(UNIQUE, unique);
    vector.set(replyAddress, reply.position(), dataAddress, dataBytes);
    return pipes != null && dataBytes > 0
        ? pipes.send(vector, reply.position() + dataBytes)
        : LibcFunction.WRITEV.call(kernel.descriptor(), vector.address(), IoVector.COUNT);
  }

  private void putInit(int readAhead, int offered) {
    int wanted = ASYNC_READ | BIG_WRITES | ASYNC_DIRECT_IO | MAX_PAGES;
    reply.putInt(MAJOR).putInt(MINOR).putInt(readAhead).putInt(offered & wanted);
    reply.putShort(MAX_IN_FLIGHT).putShort(MAX_IN_FLIGHT);
    reply.putInt(pipes == null ? MAX_BYTES : Math.min(MAX_BYTES, pipes.maxRequestBytes()));
    reply.putInt(1); // Timestamps have a granularity of one nanosecond.
    reply.putShort(
        (short) (pipes == null ? MAX_BYTES / RequestLog.PAGE_BYTES : pipes.maxRequestPages()));
    padTo(64);
  }

  /**
   * Writes the file's attributes into the reply. The attributes expire immediately, because the
   * file can grow. Direct I/O does not query the attributes.
   */
  private void putAttributes() {
    padTo(16);
    reply.putLong(ROOT).putLong(log.deviceBytes()).putLong(log.deviceBytes() / 512);
    padTo(76);
    reply.putInt(REGULAR_FILE).putInt(1);
    padTo(96);
    reply.putInt(RequestLog.PAGE_BYTES);
    padTo(104);
  }

  /**
   * Writes the file system statistics into the reply. A loop device uses the reported block size as
   * its discard granularity.
   */
  private void putStatistics() {
    padTo(40);
    reply.putInt(geometry.sectorBytes()).putInt(255).putInt(geometry.sectorBytes());
    padTo(80);
  }

  private void padTo(int bodyBytes) {
    while (reply.position() < REPLY_HEADER_BYTES + bodyBytes) {
      reply.put((byte) 0);
    }
  }
}
