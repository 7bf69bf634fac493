package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;
import static java.lang.foreign.ValueLayout.JAVA_SHORT;

import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A SCSI disk that several hosts reach, with persistent reservations as Linux shows them: the
 * structures of {@code linux/pr.h} and {@code SG_IO}, and the rules of SPC-4, as the kernel's own
 * target keeps them. Taking a key away and ending what is under way for it are two moments: another
 * host can look in between.
 *
 * <p>After {@link #useNvme}, it is a namespace of Linux's NVMe target behind Linux's NVMe driver. A
 * host name stands for a host identity, so two paths with the same name model cloned hosts.
 *
 * <p>What a host has sent is done by the disk, whatever becomes of the host.
 */
public final class SharedLun {
  private static final int CONFLICT = 0x118;
  private static final int PR_CONFLICT = 0x18;
  private static final int NVME_CONFLICT = 0x4083;
  private static final int NVME_HOST_ID_INCONSISTENT = 0x4018;
  private static final int EBADE = -52;
  private static final int ENOTTY = -25;
  private static final int REGISTRANTS_ONLY = 3;
  private static final int ALL_REGISTRANTS = 5;

  private final Executor commandExecutor;
  private final Executor writeExecutor;
  private final BiConsumer<String, ByteBuffer> writeListener;
  private final Map<String, Long> keys = new LinkedHashMap<>();
  private final List<Write> writesInFlight = new ArrayList<>();

  /** Writes of each host that it has no answer to. */
  private final Map<String, Integer> pendingWritesByHost = new HashMap<>();

  private final Map<String, Outage> outages = new HashMap<>();
  private boolean nvme;
  private int type;
  private String holder = "";

  private static final class Write {
    private final String host;
    private boolean aborted;

    Write(String host) {
      this.host = host;
    }
  }

  /**
   * @param commandExecutor runs what the disk does when it comes to it
   * @param writeExecutor runs what it writes
   * @param writeListener hears what a host has written, when it has taken effect
   */
  public SharedLun(
      Executor commandExecutor,
      Executor writeExecutor,
      BiConsumer<String, ByteBuffer> writeListener) {
    this.commandExecutor = commandExecutor;
    this.writeExecutor = writeExecutor;
    this.writeListener = writeListener;
  }

  /** Turns the disk into an NVMe namespace. Call this before a host opens it. */
  public void useNvme() {
    nvme = true;
  }

  /**
   * A lost path.
   *
   * @param after the number of commands that succeed first
   * @param executes whether the disk still executes the first command that fails
   * @param result what the ioctls of {@code linux/pr.h} return
   * @param passthrough what NVMe passthrough commands return, or the host status of {@code SG_IO}
   */
  record Outage(int after, boolean executes, int result, int passthrough) {}

  void losePath(String host, Outage outage) {
    outages.put(host, outage);
  }

  void restorePath(String host) {
    outages.remove(host);
  }

  /** Reserves the disk with another type, as a different program on a registered host might. */
  void reserveForRegistrantsOnly(String host) {
    type = REGISTRANTS_ONLY;
    holder = host;
  }

  /** The keys of all who are registered, by host. */
  public Map<String, Long> keys() {
    return Map.copyOf(keys);
  }

  /** Whether the disk has, and gets, nothing more to do for a host that has stopped. */
  public boolean isIdle(String host) {
    return pendingWritesByHost.getOrDefault(host, 0) == 0;
  }

  /** An operator removes all keys. */
  public void clear() {
    keys.clear();
    type = 0;
  }

  /**
   * The disk as a host has it open.
   *
   * @param process runs what the host's process does with an answer
   */
  public KernelDisk path(String host, Executor process) {
    return new Path(host, process);
  }

  private int register(String host, long old, long next, boolean ignoreExistingKey) {
    long registered = keys.getOrDefault(host, 0L);
    if (nvme) {
      // The driver sends "register" if the old key is 0, and "replace" otherwise. Neither
      // unregisters.
      if (old == 0
          ? keys.containsKey(host) && registered != next
          : !ignoreExistingKey && old != registered) {
        return CONFLICT;
      }
      keys.put(host, next);
      return 0;
    }
    if (!ignoreExistingKey && old != registered) {
      return CONFLICT;
    }
    if (next != 0) {
      keys.put(host, next);
      return 0;
    }
    return unregister(host);
  }

  private int unregister(String host) {
    keys.remove(host);
    transferReservation();
    boolean held = type == ALL_REGISTRANTS ? !keys.isEmpty() : !holder.equals(host);
    type = held ? type : 0;
    return 0;
  }

  /**
   * Linux's NVMe target always records one holder, and chooses the oldest registrant as the next.
   */
  private void transferReservation() {
    if (type == ALL_REGISTRANTS && !keys.containsKey(holder)) {
      holder = keys.keySet().stream().findFirst().orElse("");
    }
  }

  private boolean isRegistered(String host, long key) {
    return keys.getOrDefault(host, 0L) == key;
  }

  private int reserve(String host, long key, int requestedType) {
    if (!isRegistered(host, key)
        || (type != 0 && type != requestedType)
        || (type != 0 && (nvme || type != ALL_REGISTRANTS) && !holder.equals(host))) {
      return CONFLICT;
    }
    if (type == 0) {
      type = requestedType;
      holder = host;
    }
    return 0;
  }

  private CompletableFuture<Integer> preempt(
      String host, long key, long victim, int requestedType, boolean aborts) {
    List<String> victims =
        keys.entrySet().stream()
            .filter(one -> one.getValue() == victim)
            .map(Map.Entry::getKey)
            .toList();
    if (!isRegistered(host, key) || victims.isEmpty()) {
      return CompletableFuture.completedFuture(CONFLICT);
    }
    victims.forEach(keys::remove);
    transferReservation();
    if (type == REGISTRANTS_ONLY && victims.contains(holder)) {
      type = requestedType;
      holder = host;
    }
    var done = new CompletableFuture<Integer>();
    commandExecutor.execute(() -> {
      writesInFlight.forEach(write -> write.aborted |= aborts && victims.contains(write.host));
      done.complete(0);
    });
    return done;
  }

  private CompletableFuture<Integer> write(String host, ByteBuffer data) {
    if (type != 0 && !keys.containsKey(host)) {
      return CompletableFuture.completedFuture(EBADE);
    }
    var write = new Write(host);
    writesInFlight.add(write);
    var result = new CompletableFuture<Integer>();
    writeExecutor.execute(() -> {
      writesInFlight.remove(write);
      if (!write.aborted) {
        writeListener.accept(host, data);
      }
      result.complete(write.aborted ? Errno.EIO.result() : 0);
    });
    return result;
  }

  private final class Path implements KernelDisk {
    private final String host;
    private final Executor process;
    private Consumer<DiskCalls> closeAction = _ -> {};
    private int calls;
    private boolean closed;
    private final CompletableFuture<Void> drained = new CompletableFuture<>();

    Path(String host, Executor process) {
      this.host = host;
      this.process = process;
    }

    /** Sends the disk a command, and waits for its answer. */
    private <T> T sendAndAwait(Supplier<CompletableFuture<T>> command) {
      var answer = new CompletableFuture<T>();
      commandExecutor.execute(() -> {
        var _ =
            command
                .get()
                .thenAccept(result ->
                    commandExecutor.execute(() -> process.execute(() -> answer.complete(result))));
      });
      return answer.join();
    }

    private void begin() throws DeviceException {
      if (closed) {
        throw new DeviceException(IoFailure.CLOSED, name() + " is closed");
      }
      calls++;
    }

    private void end() {
      if (--calls == 0 && closed) {
        drained.complete(null);
      }
    }

    @Override
    public int ioctl(long request, MemorySegment argument) throws DeviceException {
      begin();
      try {
        return call(request, argument);
      } finally {
        end();
      }
    }

    private int call(long request, MemorySegment argument) {
      Outage outage = outages.get(host);
      if (outage == null) {
        return execute(request, argument);
      }
      outages.put(
          host, new Outage(outage.after - 1, outage.executes, outage.result, outage.passthrough));
      if (outage.after > 0) {
        return execute(request, argument);
      }
      if (outage.after == 0 && outage.executes) {
        int _ = execute(request, argument);
      }
      if (request == SgIoQuerySender.SG_IO) {
        argument.set(JAVA_SHORT, 68, (short) outage.passthrough);
        return 0;
      }
      return request == NvmeReservationKeys.IO_COMMAND ? outage.passthrough : outage.result;
    }

    private int execute(long request, MemorySegment argument) {
      if (!nvme) {
        return request == SgIoQuerySender.SG_IO
            ? reserveIn(argument)
            : reserveOut(request, argument);
      }
      if (request == NvmeReservationKeys.ID) {
        return 1;
      }
      if (request == NvmeReservationKeys.IO_COMMAND
          || request == NvmeReservationKeys.ADMIN_COMMAND) {
        return passthrough(argument);
      }
      int result = reserveOut(request, argument);
      return result == CONFLICT ? PR_CONFLICT : result;
    }

    @SuppressWarnings("restricted") // The command contains a pointer to its data.
    private int passthrough(MemorySegment command) {
      MemorySegment data = command.get(ADDRESS, 24).reinterpret(command.get(JAVA_INT, 36));
      return switch (command.get(JAVA_BYTE, 0)) {
        case 0x06 -> {
          data.set(JAVA_BYTE, 31, (byte) 0xfe);
          yield 0;
        }
        case 0x0d -> {
          Invariant.check(command.get(JAVA_INT, 40) == 1, "the action is not Unregister");
          long key = data.get(JAVA_LONG, 0);
          yield sendAndAwait(() ->
              CompletableFuture.completedFuture(
                  isRegistered(host, key) ? unregister(host) : NVME_CONFLICT));
        }
        case 0x0e -> {
          if (command.get(JAVA_INT, 44) != 1) {
            yield NVME_HOST_ID_INCONSISTENT;
          }
          data.asByteBuffer()
              .put(sendAndAwait(() -> CompletableFuture.completedFuture(extendedReport())));
          yield 0;
        }
        default -> throw new AssertionError("unexpected NVMe command");
      };
    }

    private ByteBuffer extendedReport() {
      ByteBuffer report =
          ByteBuffer.allocate(64 * (1 + keys.size())).order(ByteOrder.LITTLE_ENDIAN);
      report.put(4, (byte) type).putShort(5, (short) keys.size());
      int entry = 0;
      for (long key : keys.values()) {
        entry += 64;
        report.putLong(entry + 8, key);
      }
      return report;
    }

    private int reserveOut(long request, MemorySegment argument) {
      int number = (int) (request & 0xff);
      int bytes = number == 201 ? 16 : 24;
      if (request != (1L << 30 | (long) bytes << 16 | 'p' << 8 | number)) {
        return ENOTTY;
      }
      long first = argument.get(JAVA_LONG, 0);
      if (number == 201) {
        int requestedType = argument.get(JAVA_INT, 8);
        return sendAndAwait(
            () -> CompletableFuture.completedFuture(reserve(host, first, requestedType)));
      }
      long second = argument.get(JAVA_LONG, 8);
      int third = argument.get(JAVA_INT, 16);
      return switch (number) {
        case 200 ->
            sendAndAwait(
                () -> CompletableFuture.completedFuture(register(host, first, second, third == 1)));
        case 203, 204 -> sendAndAwait(() -> preempt(host, first, second, third, number == 204));
        default -> ENOTTY;
      };
    }

    @SuppressWarnings("restricted") // the kernel follows pointers, too
    private int reserveIn(MemorySegment header) {
      MemorySegment command = header.get(ADDRESS, 24).reinterpret(header.get(JAVA_BYTE, 8));
      MemorySegment data = header.get(ADDRESS, 16).reinterpret(header.get(JAVA_INT, 12));
      Invariant.check(command.get(JAVA_BYTE, 0) == 0x5e, "not PERSISTENT RESERVE IN");
      ByteBuffer into = data.asByteBuffer();
      if (command.get(JAVA_BYTE, 1) == 2) {
        into.put(0, new byte[] {0, 8, 0, (byte) 0x80, (byte) 0xea, 1, 0, 0});
        return 0;
      }
      long[] all =
          sendAndAwait(() ->
              CompletableFuture.completedFuture(
                  keys.values().stream().mapToLong(Long::longValue).toArray()));
      into.putInt(0).putInt(all.length * Long.BYTES);
      Arrays.stream(all).forEach(into::putLong);
      return 0;
    }

    @Override
    public void atEnd(Consumer<DiskCalls> task) {
      closeAction = task;
    }

    @Override
    public String name() {
      return "lun of " + host;
    }

    @Override
    public long sizeBytes() {
      return 1 << 20;
    }

    @Override
    public BlockSizes blockSizes() {
      return new BlockSizes(512, 4096, 1 << 20);
    }

    @Override
    public Set<DeviceFeature> features() {
      return Set.of();
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      begin();
      into.position(into.limit());
      end();
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      begin();
      try {
        ByteBuffer data = ByteBuffer.allocate(from.remaining()).put(from).flip();
        pendingWritesByHost.merge(host, 1, Integer::sum);
        int result =
            sendAndAwait(() ->
                SharedLun.this
                    .write(host, data)
                    .whenComplete((_, _) -> pendingWritesByHost.merge(host, -1, Integer::sum)));
        if (result < 0) {
          throw Errno.exception(result, "writing to " + name());
        }
      } finally {
        end();
      }
    }

    @Override
    public void flush() {}

    @Override
    public void discard(long offset, long length, Set<WriteOption> options) {}

    @Override
    public void writeZeroes(long offset, long length, Set<WriteOption> options) {}

    @Override
    public void close() {
      if (!closed) {
        closed = true;
        if (calls == 0) {
          drained.complete(null);
        }
        drained.join();
        closeAction.accept(this::call);
      }
    }
  }
}
