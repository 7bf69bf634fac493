package io.mirrorctl.attach.worker;

import java.io.Closeable;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;

/**
 * A file descriptor of a kind that Java's channels do not support. The descriptor must be closed
 * only once.
 */
public record NativeFileDescriptor(int descriptor) implements Closeable {

  private static final int O_RDWR = 2;
  private static final int O_NONBLOCK = 0x800;
  static final int O_CLOEXEC = 0x80000;
  private static final int MFD_CLOEXEC = 1;
  static final int AF_UNIX = 1;
  private static final int AF_NETLINK = 16;
  static final int SOCK_STREAM = 1;
  private static final int SOCK_RAW = 3;
  static final int SOL_SOCKET = 1;
  private static final int SO_SNDBUFFORCE = 32;
  private static final int F_SETFD = 2;
  private static final int FD_CLOEXEC = 1;
  private static final int LOCK_EX = 2;
  private static final int LOCK_NB = 4;
  private static final int SEND_BUFFER_BYTES = 4 << 20;

  /** Opens a file or a character device in non-blocking mode. */
  public static NativeFileDescriptor open(Path device) throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      long name = arena.allocateFrom(device.toString()).address();
      return new NativeFileDescriptor(
          LibcFunction.check(
              "opening " + device,
              LibcFunction.OPEN.call(name, O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)));
    }
  }

  /** Opens a netlink socket for one of the {@code NETLINK_*} protocols. */
  public static NativeFileDescriptor netlink(int protocol) throws IOException {
    return new NativeFileDescriptor(
        LibcFunction.check(
            "opening a netlink socket",
            LibcFunction.SOCKET.call(AF_NETLINK, SOCK_RAW | O_CLOEXEC, protocol)));
  }

  /** Creates two connected stream sockets. */
  public static List<NativeFileDescriptor> socketPair() throws IOException {
    ByteBuffer pair = LibcFunction.struct(8);
    LibcFunction.check(
        "creating a socket pair",
        LibcFunction.SOCKETPAIR.call(
            AF_UNIX, SOCK_STREAM | O_CLOEXEC, 0, LibcFunction.address(pair), 0));
    var ends =
        List.of(new NativeFileDescriptor(pair.getInt(0)), new NativeFileDescriptor(pair.getInt(4)));
    ends.forEach(NativeFileDescriptor::enlargeSendBuffer);
    return ends;
  }

  /** Creates a file that exists only in memory and that only its owner can open. */
  static NativeFileDescriptor inMemory(String name) throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      var file =
          new NativeFileDescriptor(
              LibcFunction.check(
                  "creating " + name,
                  LibcFunction.MEMFD_CREATE.call(
                      arena.allocateFrom(name).address(), MFD_CLOEXEC, 0)));
      Files.setPosixFilePermissions(file.path(), PosixFilePermissions.fromString("rw-------"));
      return file;
    }
  }

  /**
   * Returns the descriptor of a socket without taking ownership of it. The JVM must have been
   * started with {@link AttachWorkerMain#JAVA_OPTIONS}.
   */
  static NativeFileDescriptor of(SocketChannel socket) {
    try {
      return new NativeFileDescriptor(
          (int) Class.forName("sun.nio.ch.SelChImpl").getMethod("getFDVal").invoke(socket));
    } catch (ReflectiveOperationException e) {
      throw new LinkageError("this Java runtime does not expose socket descriptors", e);
    }
  }

  /** Returns the path at which other processes can open this file. */
  public Path path() throws IOException {
    return Path.of("/proc/self/fd").toRealPath().resolve(Integer.toString(descriptor));
  }

  /**
   * Enlarges the send buffer of a Unix socket to hold several large requests. Has no effect unless
   * this process is privileged.
   */
  void enlargeSendBuffer() {
    try (Arena arena = Arena.ofConfined()) {
      long value = arena.allocateFrom(ValueLayout.JAVA_INT, SEND_BUFFER_BYTES).address();
      int _ =
          LibcFunction.SETSOCKOPT.call(
              descriptor, SOL_SOCKET, SO_SNDBUFFORCE, value, Integer.BYTES);
    }
  }

  /** Prevents the programs that this process executes from inheriting this descriptor. */
  public void closeOnExec() throws IOException {
    LibcFunction.check(
        "setting the flags of a descriptor",
        LibcFunction.FCNTL.call(descriptor, F_SETFD, FD_CLOEXEC));
  }

  /**
   * Locks the file exclusively until this descriptor and all its duplicates are closed. Returns
   * false if the file is locked through another descriptor, even one of this process.
   */
  boolean tryLock() throws IOException {
    int result = LibcFunction.FLOCK.call(descriptor, LOCK_EX | LOCK_NB, 0);
    return result != -LibcFunction.EAGAIN && LibcFunction.check("locking a file", result) == 0;
  }

  /** Reads one message and returns its length. */
  public int receive(MemorySegment into) throws IOException {
    return LibcFunction.check(
        "reading from the kernel",
        LibcFunction.READ.call(descriptor, into.address(), into.byteSize()));
  }

  /** Sends the first {@code length} bytes of a memory segment as one message. */
  public void send(MemorySegment from, int length) throws IOException {
    LibcFunction.check(
        "writing to the kernel", LibcFunction.WRITE.call(descriptor, from.address(), length));
  }

  @Override
  public void close() {
    int _ = LibcFunction.CLOSE.call(descriptor, 0, 0);
  }
}
