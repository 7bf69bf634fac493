package io.mirrorctl.attach.worker;

import java.io.IOException;
import java.lang.foreign.MemorySegment;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Comparator;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The shared memory that holds every unanswered request and every unflushed write of a device.
 *
 * <p>The memory consists of a header page, a table of slots, and data pages. The kernel copies each
 * request directly into the shared memory, so a request is never lost when the worker dies. The
 * state of a slot changes with a single write to memory. The slot's other fields are written first,
 * so they are valid when the new state becomes visible.
 *
 * <p>The last slots and pages of the log are a reserve that never holds acknowledged writes. The
 * reserve keeps the device working even if the rest of the log is full of writes that the array has
 * refused.
 *
 * <p>Threading: only one thread, in one process, may use the log at a time.
 */
@SuppressWarnings("EnumOrdinal") // RequestLogTest pins the stored values.
public final class RequestLog {
  static final int PAGE_BYTES = 4096;

  /**
   * The maximum number of data pages that can hold acknowledged writes. The same limit applies to
   * slots.
   */
  static final int CAPACITY = 8192;

  private static final int TOTAL_CAPACITY = CAPACITY + 1024;
  private static final int SLOT_BYTES = 160;
  private static final int DATA_START = PAGE_BYTES + TOTAL_CAPACITY * SLOT_BYTES;
  static final int BYTES = DATA_START + TOTAL_CAPACITY * PAGE_BYTES;

  /** The magic number in the first eight bytes of the log: "mctllog1" in little-endian order. */
  private static final long MAGIC = 0x31676f6c6c74636dL;

  // Offsets in the header.
  private static final int DEVICE_BYTES = 8;
  private static final int REVOKED = 16;

  // Offsets in a slot.
  private static final int STATE = 0;
  private static final int KIND = 4;
  private static final int PAGE = 8;
  private static final int ERRNO = 12;
  private static final int SEQUENCE = 16;
  private static final int OFFSET = 24;
  private static final int LENGTH = 32;
  private static final int MESSAGE = 40;

  private final ByteBuffer memory;
  private final long address;
  private final Runnable afterTransition;
  private final BitSet usedSlots = new BitSet(TOTAL_CAPACITY);
  private final BitSet usedPages = new BitSet(TOTAL_CAPACITY);
  private long lastSequence;

  /**
   * Creates a request log that is backed by the given memory, which must already contain a log
   * header.
   *
   * @param afterTransition lets a simulation kill the worker after any change of a slot's state
   */
  RequestLog(ByteBuffer memory, Runnable afterTransition) throws IOException {
    this.memory = memory.order(ByteOrder.nativeOrder());
    this.address = LibcFunction.address(memory);
    this.afterTransition = afterTransition;
    if (memory.capacity() != BYTES || memory.getLong(0) != MAGIC) {
      throw new IOException(
          "the request log has an unknown layout; reinstall the release that was running when the array was attached");
    }
  }

  /** Creates an empty log, which exists as long as the returned file is open. */
  public static NativeFileDescriptor create(long deviceBytes) throws IOException {
    NativeFileDescriptor log = NativeFileDescriptor.inMemory("mirrorctl-requests");
    try (FileChannel file = FileChannel.open(log.path(), StandardOpenOption.WRITE)) {
      file.write(header(deviceBytes));
      file.write(ByteBuffer.allocate(1), BYTES - 1);
      return log;
    } catch (IOException e) {
      log.close();
      throw e;
    }
  }

  static ByteBuffer header(long deviceBytes) {
    return LibcFunction.struct(PAGE_BYTES).putLong(0, MAGIC).putLong(DEVICE_BYTES, deviceBytes);
  }

  /**
   * Maps a request log into memory without changing it. Another worker might still be using the
   * log.
   */
  static RequestLog open(Path path) throws IOException {
    try (var file = FileChannel.open(path, StandardOpenOption.READ, StandardOpenOption.WRITE)) {
      var log = new RequestLog(file.map(FileChannel.MapMode.READ_WRITE, 0, file.size()), () -> {});
      log.populate();
      return log;
    } catch (NoSuchFileException e) {
      throw new IOException("the request log %s is missing".formatted(path), e);
    }
  }

  /**
   * Locks the log in memory and touches every page, to prevent later page faults. Without this
   * step, a page fault could occur while the kernel is copying a request into the log. If the
   * process received SIGKILL during that page fault, the kernel would fail the request.
   */
  private void populate() {
    if (LibcFunction.MLOCK.call(address, BYTES, 0) < 0) {
      System.getLogger(RequestLog.class.getName())
          .log(
              System.Logger.Level.WARNING,
              "cannot lock the request log in memory, so killing the worker may cause an I/O error if this host swaps; grant CAP_IPC_LOCK");
    }
    VarHandle ints = MethodHandles.byteBufferViewVarHandle(int[].class, ByteOrder.nativeOrder());
    for (int at = 0; at < BYTES; at += PAGE_BYTES) {
      boolean _ = ints.compareAndSet(memory, at, 0, 0);
    }
  }

  /** Takes over the log and returns the requests that it holds, oldest first. */
  List<KernelRequest> recover() {
    List<KernelRequest> found = new ArrayList<>();
    for (int slot = 0; slot < TOTAL_CAPACITY; slot++) {
      if (memory.getInt(slotStart(slot) + STATE) != KernelRequest.State.FREE.ordinal()) {
        KernelRequest request = load(slot);
        usedSlots.set(slot);
        if (request.state != KernelRequest.State.RECEIVING) {
          usedPages.set(request.page, request.page + request.pages());
          lastSequence = Math.max(lastSequence, request.sequence);
        }
        found.add(request);
      }
    }
    found.sort(Comparator.comparingLong(request -> request.sequence));
    return found;
  }

  private KernelRequest load(int slot) {
    int at = slotStart(slot);
    var request = new KernelRequest(slot);
    request.state = KernelRequest.State.values()[memory.getInt(at + STATE)];
    request.kind = KernelRequest.Kind.values()[memory.getInt(at + KIND)];
    request.page = memory.getInt(at + PAGE);
    request.errno = memory.getInt(at + ERRNO);
    request.sequence = memory.getLong(at + SEQUENCE);
    request.offset = memory.getLong(at + OFFSET);
    request.length = memory.getLong(at + LENGTH);
    return request;
  }

  /** Returns a zeroed slot for the kernel's next message, or null if no slot is free. */
  @Nullable KernelRequest allocate() {
    int slot = usedSlots.nextClearBit(0);
    if (slot == TOTAL_CAPACITY) {
      return null;
    }
    usedSlots.set(slot);
    for (int at = 0; at < SLOT_BYTES; at += Long.BYTES) {
      memory.putLong(slotStart(slot) + at, 0);
    }
    var request = new KernelRequest(slot);
    transition(request, KernelRequest.State.RECEIVING);
    return request;
  }

  /**
   * Finds free data pages for the request that is being received. Returns false if no gap is large
   * enough.
   */
  boolean assignPages(KernelRequest request, int bytes) {
    int pages = Math.ceilDiv(bytes, PAGE_BYTES);
    int first = usedPages.nextClearBit(0);
    while (first + pages <= TOTAL_CAPACITY) {
      int lastUsedPage = usedPages.previousSetBit(first + pages - 1);
      if (lastUsedPage < first) {
        request.page = first;
        memory.putInt(slotStart(request.slot) + PAGE, first);
        return true;
      }
      first = usedPages.nextClearBit(lastUsedPage);
    }
    return false;
  }

  /**
   * Assigns a sequence number to a completely received request, and marks its data pages as used.
   */
  void commit(KernelRequest request) {
    int at = slotStart(request.slot);
    request.sequence = ++lastSequence;
    memory.putInt(at + KIND, request.kind.ordinal()).putLong(at + SEQUENCE, request.sequence);
    memory.putLong(at + OFFSET, request.offset).putLong(at + LENGTH, request.length);
    usedPages.set(request.page, request.page + request.pages());
    transition(request, KernelRequest.State.PENDING);
  }

  void transition(KernelRequest request, KernelRequest.State state) {
    int at = slotStart(request.slot);
    memory.putInt(at + ERRNO, request.errno);
    VarHandle.releaseFence();
    memory.putInt(at + STATE, state.ordinal());
    VarHandle.releaseFence();
    request.state = state;
    if (state == KernelRequest.State.FREE) {
      usedSlots.clear(request.slot);
      usedPages.clear(request.page, request.page + request.pages());
    }
    afterTransition.run();
  }

  boolean isInReserve(KernelRequest request) {
    return request.slot >= CAPACITY || request.page + request.pages() > CAPACITY;
  }

  /**
   * Returns the part of a request's data that corresponds to the given byte range of the device.
   */
  ByteBuffer data(KernelRequest request, long offset, int length) {
    return memory.slice(dataStart(request) + (int) (offset - request.offset), length);
  }

  /**
   * Applies the request {@code change} to the data of {@code target}, in the range where the two
   * requests overlap. The change is a write, a discard or a zeroing request.
   */
  void copyOverlap(KernelRequest change, KernelRequest target) {
    long from = Math.max(change.offset, target.offset);
    int length = (int) (Math.min(change.end(), target.end()) - from);
    if (change.kind == KernelRequest.Kind.WRITE) {
      data(target, from, length).put(data(change, from, length));
    } else {
      MemorySegment.ofBuffer(data(target, from, length)).fill((byte) 0);
    }
  }

  ByteBuffer memory() {
    return memory;
  }

  long address(int index) {
    return address + index;
  }

  /**
   * Returns the offset of the message area in the request's slot. The area is 120 bytes long and is
   * reserved for the {@link KernelBlockRequestChannel}.
   */
  int messageStart(KernelRequest request) {
    return slotStart(request.slot) + MESSAGE;
  }

  int dataStart(KernelRequest request) {
    return DATA_START + request.page * PAGE_BYTES;
  }

  private static int slotStart(int slot) {
    return PAGE_BYTES + slot * SLOT_BYTES;
  }

  /** Returns the largest size that the array has had. */
  long deviceBytes() {
    return memory.getLong(DEVICE_BYTES);
  }

  void growTo(long bytes) {
    memory.putLong(DEVICE_BYTES, Math.max(bytes, deviceBytes()));
  }

  /**
   * Returns whether a node has refused this client permanently. The request log remembers a
   * permanent refusal, because the nodes themselves might forget it.
   */
  boolean isRevoked() {
    return memory.getInt(REVOKED) != 0;
  }

  void revoke() {
    memory.putInt(REVOKED, 1);
  }
}
