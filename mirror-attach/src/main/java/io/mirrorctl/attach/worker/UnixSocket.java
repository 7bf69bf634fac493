package io.mirrorctl.attach.worker;

import static com.google.common.base.Preconditions.checkArgument;
import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;
import static java.lang.foreign.ValueLayout.JAVA_SHORT;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/**
 * A blocking Unix socket that can carry file descriptors ({@code SCM_RIGHTS}), which Java's
 * channels cannot. The methods throw {@link EOFException} if either side has closed the socket.
 *
 * <p>Threading: one thread receives, one thread at a time sends, and any thread may close.
 */
public final class UnixSocket implements Closeable {
  private static final int SOCK_DGRAM = 2;
  private static final int SCM_RIGHTS = 1;
  private static final int SHUT_WR = 1;
  static final int SHUT_RDWR = 2;
  private static final int MSG_NOSIGNAL = 0x4000;
  private static final int MSG_CMSG_CLOEXEC = 0x40000000;
  private static final int MAX_PATH_BYTES = 107;
  private static final int MAX_DESCRIPTORS = 16;

  // The layout of struct msghdr.
  private static final int MSG_IOV = 16;
  private static final int MSG_IOVLEN = 24;
  private static final int MSG_CONTROL = 32;
  private static final int MSG_CONTROLLEN = 40;
  private static final int MSGHDR_BYTES = 56;

  // The layout of struct cmsghdr, which starts with its length.
  private static final int CMSG_LEVEL = 8;
  private static final int CMSG_TYPE = 12;
  private static final int CMSG_DATA = 16;

  private final NativeFileDescriptor socket;
  private final AtomicBoolean closed = new AtomicBoolean();

  /** Held for reading during each call, so that the descriptor's number is not reused meanwhile. */
  private final ReadWriteLock use = new ReentrantReadWriteLock();

  /** Takes ownership of a socket. */
  public UnixSocket(NativeFileDescriptor socket) {
    this.socket = socket;
  }

  /** Creates a stream socket that accepts connections at a path that does not exist yet. */
  public static UnixSocket listen(Path path) throws IOException {
    UnixSocket listener =
        open(NativeFileDescriptor.SOCK_STREAM, LibcFunction.BIND, path.toString());
    try {
      LibcFunction.check("listening at " + path, listener.call(LibcFunction.LISTEN, 1, 0, 0));
      return listener;
    } catch (IOException e) {
      listener.close();
      throw e;
    }
  }

  static UnixSocket connect(Path path) throws IOException {
    return open(NativeFileDescriptor.SOCK_STREAM, LibcFunction.CONNECT, path.toString());
  }

  /**
   * Sends one datagram with copies of the given descriptors.
   *
   * @param address a path, or {@code @} followed by a name in the abstract namespace
   */
  public static void sendDatagram(
      String address, byte[] content, List<NativeFileDescriptor> descriptors) throws IOException {
    try (UnixSocket socket = open(SOCK_DGRAM, LibcFunction.CONNECT, address)) {
      socket.send(content, descriptors);
    }
  }

  private static UnixSocket open(int type, LibcFunction bindOrConnect, String address)
      throws IOException {
    byte[] name = address.getBytes(UTF_8);
    if (name.length > MAX_PATH_BYTES) {
      throw new IOException(
          "the socket path %s is longer than %d bytes".formatted(address, MAX_PATH_BYTES));
    }
    if (address.startsWith("@")) {
      name[0] = 0;
    }
    int descriptor =
        LibcFunction.SOCKET.call(
            NativeFileDescriptor.AF_UNIX, type | NativeFileDescriptor.O_CLOEXEC, 0);
    var socket =
        new UnixSocket(
            new NativeFileDescriptor(LibcFunction.check("creating a socket", descriptor)));
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment struct = arena.allocate(Short.BYTES + name.length, Short.BYTES);
      struct.set(JAVA_SHORT, 0, (short) NativeFileDescriptor.AF_UNIX);
      struct.asSlice(Short.BYTES).copyFrom(MemorySegment.ofArray(name));
      LibcFunction.check(
          "opening the socket " + address,
          socket.call(bindOrConnect, struct.address(), struct.byteSize(), 0));
      return socket;
    } catch (IOException e) {
      socket.close();
      throw e;
    }
  }

  /** Waits for a connection to this listening socket. */
  public UnixSocket accept() throws IOException {
    int result = call(LibcFunction.ACCEPT4, 0, 0, NativeFileDescriptor.O_CLOEXEC);
    return new UnixSocket(new NativeFileDescriptor(check("accepting a connection", result)));
  }

  /** Sends all bytes. Copies of the descriptors arrive together with the first byte. */
  void send(byte[] content, List<NativeFileDescriptor> descriptors) throws IOException {
    checkArgument(descriptors.size() <= MAX_DESCRIPTORS, "too many descriptors");
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment data = arena.allocateFrom(JAVA_BYTE, content);
      MemorySegment control =
          descriptors.isEmpty() ? MemorySegment.NULL : rights(arena, descriptors);
      while (data.byteSize() > 0) {
        long header = header(arena, data, control).address();
        int sent = check("sending a message", call(LibcFunction.SENDMSG, header, MSG_NOSIGNAL, 0));
        data = data.asSlice(sent);
        control = MemorySegment.NULL;
      }
    }
  }

  private static MemorySegment rights(Arena arena, List<NativeFileDescriptor> descriptors) {
    MemorySegment control = allocateControl(arena, descriptors.size());
    control.set(JAVA_LONG, 0, control.byteSize());
    control.set(JAVA_INT, CMSG_LEVEL, NativeFileDescriptor.SOL_SOCKET);
    control.set(JAVA_INT, CMSG_TYPE, SCM_RIGHTS);
    for (int i = 0; i < descriptors.size(); i++) {
      control.asSlice(CMSG_DATA).setAtIndex(JAVA_INT, i, descriptors.get(i).descriptor());
    }
    return control;
  }

  /**
   * Receives exactly the given number of bytes.
   *
   * @param descriptors receives the descriptors that arrive with these bytes; the kernel drops
   *     those that would exceed this process's limit of open files
   */
  byte[] receive(int bytes, List<NativeFileDescriptor> descriptors) throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment data = arena.allocate(bytes);
      for (MemorySegment rest = data; rest.byteSize() > 0; ) {
        MemorySegment control = allocateControl(arena, MAX_DESCRIPTORS);
        long header = header(arena, rest, control).address();
        int received =
            check("receiving a message", call(LibcFunction.RECVMSG, header, MSG_CMSG_CLOEXEC, 0));
        if (received == 0) {
          throw new EOFException();
        }
        if (control.get(JAVA_INT, CMSG_TYPE) == SCM_RIGHTS) {
          for (long at = CMSG_DATA; at < control.get(JAVA_LONG, 0); at += Integer.BYTES) {
            descriptors.add(new NativeFileDescriptor(control.get(JAVA_INT, at)));
          }
        }
        rest = rest.asSlice(received);
      }
      return data.toArray(JAVA_BYTE);
    }
  }

  private static MemorySegment allocateControl(Arena arena, int descriptors) {
    return arena.allocate(CMSG_DATA + (long) descriptors * Integer.BYTES, Long.BYTES);
  }

  private static MemorySegment header(Arena arena, MemorySegment data, MemorySegment control) {
    MemorySegment header = arena.allocate(MSGHDR_BYTES, Long.BYTES);
    header.set(
        JAVA_LONG,
        MSG_IOV,
        arena.allocateFrom(JAVA_LONG, data.address(), data.byteSize()).address());
    header.set(JAVA_LONG, MSG_IOVLEN, 1);
    header.set(JAVA_LONG, MSG_CONTROL, control.address());
    header.set(JAVA_LONG, MSG_CONTROLLEN, control.byteSize());
    return header;
  }

  private int call(LibcFunction function, long a, long b, long c) {
    Lock lock = use.readLock();
    lock.lock();
    try {
      return closed.get() ? -LibcFunction.EPIPE : function.call(socket.descriptor(), a, b, c, 0);
    } finally {
      lock.unlock();
    }
  }

  private int check(String action, int result) throws IOException {
    if (result == -LibcFunction.EPIPE
        || result == -LibcFunction.ECONNRESET
        || (result < 0 && closed.get())) {
      throw new EOFException();
    }
    return LibcFunction.check(action, result);
  }

  void shutdownOutput() {
    int _ = call(LibcFunction.SHUTDOWN, SHUT_WR, 0, 0);
  }

  /** Closes the socket, and wakes the threads that wait for it. The call is idempotent. */
  @Override
  public void close() {
    if (closed.compareAndSet(false, true)) {
      int _ = LibcFunction.SHUTDOWN.call(socket.descriptor(), SHUT_RDWR, 0);
      Lock lock = use.writeLock();
      lock.lock();
      try {
        socket.close();
      } finally {
        lock.unlock();
      }
    }
  }
}
