package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * A device shown as a file by the kernel's FUSE protocol. The file always has the size of the
 * device, so it can grow below a loop device.
 *
 * <p>It ends when the file is unmounted, or with this process: requests fail then. No thread of
 * this process may open the file or ask for its attributes. If the process were killed at that
 * moment, the kernel would wait for the thread to end, and the thread for an answer of this
 * process.
 *
 * <p>Threading: requests wait as long as the device does. The kernel makes fewer at a time than
 * there are threads, whose memory is there from the start: when the host has none left, it may be
 * because a write here has to come first.
 */
final class FuseFile {
  private static final System.Logger LOG = System.getLogger(FuseFile.class.getName());

  static final Path KERNEL = Path.of("/dev/fuse");

  // requests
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

  // for INIT: the protocol of Linux 5.2, and what is wanted of it
  private static final int MAJOR = 7;
  private static final int MINOR = 31;
  private static final int ASYNC_READ = 1;
  private static final int BIG_WRITES = 1 << 5;
  private static final int ASYNC_DIRECT_IO = 1 << 15;
  private static final int MAX_PAGES = 1 << 22;

  // for OPEN
  private static final int DIRECT_IO = 1;
  private static final int PARALLEL_DIRECT_WRITES = 1 << 6;

  /** What a device needs that is to be trimmed. */
  private static final Set<DeviceFeature> TRIMMED =
      Set.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES);

  // modes of fallocate(2)
  private static final int KEEP_SIZE = 0x01;
  private static final int PUNCH_HOLE = 0x02;
  private static final int ZERO_RANGE = 0x10;

  private static final int ROOT = 1;
  private static final int REGULAR_FILE = 0100600;

  private static final int HEADER_BYTES = 40;
  private static final int REPLY_HEADER_BYTES = 16;

  /** Where the data of a write begins. */
  private static final int DATA = HEADER_BYTES + 40;

  private static final int PAGE_BYTES = 4096;
  private static final int MOST_BYTES = 256 << 10;

  /** Reads and writes that the kernel makes at a time. */
  private static final int AT_A_TIME = 16;

  /** Some for what it waits for, such as flushes. */
  private static final int THREADS = AT_A_TIME + 8;

  // errors, as the kernel numbers them
  private static final int ENOENT = 2;
  private static final int EIO = 5;
  private static final int ENOSYS = 38;
  private static final int EOPNOTSUPP = 95;

  private final KernelFile kernel;
  private final BlockDevice device;
  private final int mostBytes;
  private final Runnable whenEnded;
  private final AtomicInteger running = new AtomicInteger(THREADS);

  private FuseFile(KernelFile kernel, BlockDevice device, Runnable whenEnded) {
    this.kernel = kernel;
    this.device = device;
    this.mostBytes = Math.min(MOST_BYTES, device.blockSizes().maximum());
    this.whenEnded = whenEnded;
  }

  /**
   * Shows a device as a file until that is unmounted.
   *
   * @param at a file, which is hidden by this one
   * @param whenEnded called once, when requests are no longer served
   */
  static void mount(Path at, BlockDevice device, Runnable whenEnded, Env env) throws IOException {
    KernelFile kernel = KernelFile.open(KERNEL);
    var file = new FuseFile(kernel, device, whenEnded);
    boolean mounted = false;
    List<MemorySegment> memory = new ArrayList<>();
    try {
      for (int i = 0; i < THREADS; i++) {
        memory.add(Arena.ofAuto().allocate(DATA + file.mostBytes, PAGE_BYTES));
      }
      kernel.mount(
          at,
          "rootmode=%o,user_id=0,group_id=0,max_read=%d".formatted(REGULAR_FILE, file.mostBytes));
      mounted = true;
    } finally {
      if (!mounted) {
        kernel.close();
      }
    }
    memory.forEach(own -> env.ioWhenPossible(() -> file.serve(own)));
  }

  private void serve(MemorySegment memory) {
    ByteBuffer message = memory.asByteBuffer().order(ByteOrder.nativeOrder());
    while (receive(memory)) {
      answer(memory, message);
    }
    int left = running.getAndDecrement();
    if (left == THREADS) {
      whenEnded.run();
    }
    if (left == 1) {
      kernel.close();
    }
  }

  /** Waits for a request; false if there are no more. */
  private boolean receive(MemorySegment memory) {
    while (true) {
      try {
        int _ = kernel.receive(memory);
        return true;
      } catch (IOException e) {
        boolean withdrawn =
            e instanceof KernelFile.RefusedException refused && refused.errno() == ENOENT;
        if (!withdrawn) {
          return false;
        }
      }
    }
  }

  /** The reply takes the place of the request. It comes also if there is no memory. */
  private void answer(MemorySegment memory, ByteBuffer message) {
    int request = message.getInt(4);
    long number = message.getLong(8);
    if (request == FORGET || request == BATCH_FORGET) {
      return; // wants no reply
    }
    Throwable failure = null;
    int length = REPLY_HEADER_BYTES;
    try {
      length += carryOut(request, message);
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      failure = e;
    }
    message.putInt(0, length).putInt(4, -errno(failure)).putLong(8, number);
    try {
      kernel.send(memory, length);
      if (failure != null && !(failure instanceof UnsupportedOperationException)) {
        log(request, failure);
      }
    } catch (IOException e) {
      log(request, e); // it is no longer waited for
    }
  }

  private static int errno(@Nullable Throwable failure) {
    return switch (failure) {
      case null -> 0;
      case UnsupportedOperationException _ -> ENOSYS; // the kernel does not ask again
      case IOException e when DeviceException.kindOf(e) == IoFailure.NOT_SUPPORTED -> EOPNOTSUPP;
      default -> EIO;
    };
  }

  private void log(int request, Throwable failure) {
    Level level = failure instanceof IOException ? Level.DEBUG : Level.ERROR;
    try {
      LOG.log(level, "%s: FUSE request %d".formatted(device.name(), request), failure);
    } catch (OutOfMemoryError e) {
      // this thread has to go on
    }
  }

  /** Puts the content of the reply after its header, and returns its length. */
  private int carryOut(int request, ByteBuffer message) throws IOException {
    long offset = message.getLong(HEADER_BYTES + 8);
    ByteBuffer reply =
        message
            .slice(REPLY_HEADER_BYTES, message.capacity() - REPLY_HEADER_BYTES)
            .order(message.order());
    switch (request) {
      case INIT ->
          begin(message.getInt(HEADER_BYTES + 8), message.getInt(HEADER_BYTES + 12), reply);
      case GETATTR -> attributes(reply);
      case STATFS -> statistics(reply);
      case OPEN -> reply.putLong(0).putInt(DIRECT_IO | PARALLEL_DIRECT_WRITES).putInt(0);
      case RELEASE -> {}
      case READ -> {
        int wanted = message.getInt(HEADER_BYTES + 16);
        long left = Math.max(0, device.sizeBytes() - offset);
        device.read(offset, reply.limit((int) Math.min(wanted, left)));
      }
      case WRITE -> {
        int length = message.getInt(HEADER_BYTES + 16);
        device.write(offset, message.slice(DATA, length));
        reply.putInt(length).putInt(0);
      }
      case FSYNC -> device.flush();
      case FALLOCATE -> {
        long length = message.getLong(HEADER_BYTES + 16);
        switch (message.getInt(HEADER_BYTES + 24) & ~KEEP_SIZE) {
          case ZERO_RANGE -> device.writeZeroes(offset, length, Set.of(WriteOption.KEEP_ALLOCATED));
          case PUNCH_HOLE -> punchHole(offset, length);
          default -> throw new DeviceException(IoFailure.NOT_SUPPORTED, "it reserves no storage");
        }
      }
      default -> throw new UnsupportedOperationException();
    }
    return reply.position();
  }

  /** Gives storage back, or leaves it to the kernel to write zeroes if it needs them. */
  private void punchHole(long offset, long length) throws IOException {
    if (!device.features().containsAll(TRIMMED)) {
      throw new DeviceException(IoFailure.NOT_SUPPORTED, "its disks give no storage back");
    }
    device.discard(offset, length, WriteOption.NONE);
  }

  private void begin(int readAhead, int offered, ByteBuffer reply) {
    int wanted = ASYNC_READ | BIG_WRITES | ASYNC_DIRECT_IO | MAX_PAGES;
    reply.putInt(MAJOR).putInt(MINOR).putInt(readAhead).putInt(offered & wanted);
    reply.putShort((short) AT_A_TIME).putShort((short) AT_A_TIME).putInt(mostBytes);
    reply.putInt(1); // nanoseconds in the smallest step of a time
    reply.putShort((short) (mostBytes / PAGE_BYTES));
    fill(reply, 64);
  }

  private void attributes(ByteBuffer reply) {
    long bytes = device.sizeBytes();
    fill(reply, 16); // they hold for no time
    reply.putLong(ROOT).putLong(bytes).putLong(bytes / 512);
    fill(reply, 76); // times
    reply.putInt(REGULAR_FILE).putInt(1);
    fill(reply, 96); // owner
    reply.putInt(PAGE_BYTES);
    fill(reply, 104);
  }

  /** A loop device takes the size of blocks for the least that can be discarded. */
  private void statistics(ByteBuffer reply) {
    int block = device.blockSizes().minimum();
    fill(reply, 40);
    reply.putInt(block).putInt(255).putInt(block);
    fill(reply, 80);
  }

  private static void fill(ByteBuffer reply, int end) {
    while (reply.position() < end) {
      reply.put((byte) 0);
    }
  }
}
