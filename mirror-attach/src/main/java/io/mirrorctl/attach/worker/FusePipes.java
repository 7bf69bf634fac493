package io.mirrorctl.attach.worker;

import static com.google.common.base.Preconditions.checkState;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * The pipes through which FUSE messages pass between the kernel and the {@link RequestLog}.
 *
 * <p>If the FUSE driver copies a message directly, it fails the request when it cannot pin a page
 * of the worker. That happens if the worker is killed while the page is unmapped, and even a locked
 * page is unmapped while the kernel migrates it. Moving a message between the driver and a pipe
 * involves no page of the worker, and a failed copy between a pipe and the log loses nothing.
 *
 * <p>The request pipe holds at most one message. It is one of the {@link DeviceDescriptors}, so the
 * next worker finds whatever has not reached the log yet. The reply pipe ends with this object,
 * because the next worker sends an unfinished reply again.
 */
final class FusePipes implements Closeable {
  private static final int F_SETPIPE_SZ = 1031;
  private static final int F_GETPIPE_SZ = 1032;
  private static final int FIONREAD = 0x541B;
  private static final int SPLICE_F_NONBLOCK = 2;

  /** The size of this host's pages. A pipe has one buffer for each page of its capacity. */
  private static final int HOST_PAGE_BYTES = LibcFunction.GETPAGESIZE.call(0, 0, 0);

  /** The number of buffers that suffices for the largest request and its header. */
  private static final int MAX_BUFFERS = 512;

  /** The smallest capacity with which requests stay reasonably large. */
  private static final int MIN_BYTES = 256 << 10;

  private final NativeFileDescriptor kernel;
  private final NativeFileDescriptor requests;
  private final NativeFileDescriptor replies;
  private final int capacityBytes;
  private final ByteBuffer count = LibcFunction.struct(Integer.BYTES);

  /** Creates the reply pipe. The caller keeps ownership of both descriptors. */
  FusePipes(NativeFileDescriptor kernel, NativeFileDescriptor requests) throws IOException {
    this.kernel = kernel;
    this.requests = requests;
    this.capacityBytes =
        LibcFunction.check(
            "querying a pipe", LibcFunction.FCNTL.call(requests.descriptor(), F_GETPIPE_SZ, 0));
    this.replies = createPipe(capacityBytes, capacityBytes);
  }

  /**
   * Creates the request pipe of a new device. Without {@code CAP_SYS_RESOURCE}, a pipe holds only 1
   * MiB by default, which halves the largest request.
   */
  static NativeFileDescriptor createRequestPipe() throws IOException {
    return createPipe(MAX_BUFFERS * HOST_PAGE_BYTES, MIN_BYTES);
  }

  /** Returns one descriptor for both ends of a new pipe with the largest capacity in a range. */
  private static NativeFileDescriptor createPipe(int maxBytes, int minBytes) throws IOException {
    ByteBuffer ends = LibcFunction.struct(2 * Integer.BYTES);
    LibcFunction.check(
        "creating a pipe",
        LibcFunction.PIPE2.call(LibcFunction.address(ends), NativeFileDescriptor.O_CLOEXEC, 0));
    try (var readEnd = new NativeFileDescriptor(ends.getInt(0));
        var _ = new NativeFileDescriptor(ends.getInt(Integer.BYTES))) {
      for (int bytes = maxBytes; bytes >= minBytes; bytes /= 2) {
        if (LibcFunction.FCNTL.call(readEnd.descriptor(), F_SETPIPE_SZ, bytes) >= 0) {
          return NativeFileDescriptor.open(readEnd.path());
        }
      }
    }
    throw new IOException(
        "cannot create a pipe of %d bytes; grant CAP_SYS_RESOURCE, or raise the sysctl fs.pipe-max-size"
            .formatted(minBytes));
  }

  /** Returns the number of pages that a request may have, so that it fits into a pipe. */
  int maxRequestPages() {
    return capacityBytes / HOST_PAGE_BYTES / 2;
  }

  /** Returns the number of bytes that a request may have, so that it fits into a pipe. */
  int maxRequestBytes() {
    return capacityBytes / 2;
  }

  /** Returns the number of bytes of the current request that are still in the pipe. */
  int unreadBytes() {
    int result =
        LibcFunction.IOCTL.call(requests.descriptor(), FIONREAD, LibcFunction.address(count));
    checkState(result >= 0, "querying a pipe failed with errno %s", -result);
    return count.getInt(0);
  }

  /**
   * Moves the kernel's next request into the request pipe, which must be empty. Returns the length
   * of the request, or a negated errno.
   */
  int fetchRequest() {
    return splice(kernel, requests, capacityBytes);
  }

  /** Moves the contents of the request pipe, which have the given length, into memory. */
  void read(IoVector into, int bytes) {
    int result = LibcFunction.READV.call(requests.descriptor(), into.address(), IoVector.COUNT);
    checkState(result == bytes, "reading %s bytes from a pipe returned %s", bytes, result);
  }

  /** Sends a reply of the given length. Returns a negated errno if the kernel refuses it. */
  int send(IoVector reply, int bytes) {
    int result =
        LibcFunction.VMSPLICE.call(
            replies.descriptor(), reply.address(), IoVector.COUNT, SPLICE_F_NONBLOCK, 0);
    checkState(result == bytes, "writing %s bytes to a pipe returned %s", bytes, result);
    return splice(replies, kernel, bytes);
  }

  private static int splice(NativeFileDescriptor from, NativeFileDescriptor to, int bytes) {
    return LibcFunction.SPLICE.call(
        from.descriptor(), 0, to.descriptor(), 0, bytes, SPLICE_F_NONBLOCK);
  }

  @Override
  public void close() {
    replies.close();
  }
}
