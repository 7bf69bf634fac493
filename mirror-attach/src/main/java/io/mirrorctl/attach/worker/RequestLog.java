package io.mirrorctl.attach.worker;

import io.mirrorctl.nbd.SharedAccess;
import java.io.Closeable;
import java.io.IOException;
import java.lang.foreign.MemorySegment;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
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
 * refused. {@link RequestLogResizer} changes the size of the part before the reserve.
 *
 * <p>Threading: only one thread, in one process, may use the log at a time.
 */
@SuppressWarnings("EnumOrdinal") // RequestLogTest pins the stored values.
public final class RequestLog implements Closeable {
  static final int PAGE_BYTES = 4096;

  // Offsets in the header.
  private static final int DEVICE_BYTES = 8;
  private static final int REVOKED = 16;
  private static final int CAPACITY = 20;
  private static final int IO_TIMEOUT = 24;
  private static final int CONTACT = 32;
  private static final int QUEUED_SINCE = 40;

  // Offsets in a slot.
  private static final int STATE = 0;
  private static final int KIND = 4;
  private static final int PAGE = 8;
  private static final int ERRNO = 12;
  private static final int SEQUENCE = 16;
  private static final int OFFSET = 24;
  private static final int LENGTH = 32;
  private static final int MESSAGE = 40;
  private static final int QUEUED = 152;

  private final RequestLogLayout layout;
  private final RequestLogMemory mapping;
  private final ByteBuffer memory;
  private final long address;
  private final Runnable afterTransition;
  private final BitSet usedSlots = new BitSet();
  private final BitSet usedPages = new BitSet();
  private int capacity;
  private int lastRequestedPages;
  private long lastSequence;

  private RequestLog(RequestLogLayout layout, RequestLogMemory mapping, Runnable afterTransition) {
    this.layout = layout;
    this.mapping = mapping;
    this.memory = mapping.buffer();
    this.address = LibcFunction.address(memory);
    this.afterTransition = afterTransition;
  }

  /** Creates an empty log, which exists as long as the returned file is open. */
  public static NativeFileDescriptor create(long deviceBytes) throws IOException {
    return create(deviceBytes, RequestLogLayout.ELASTIC);
  }

  /** Creates an empty log for a shared attachment; see {@link #create(long)}. */
  static NativeFileDescriptor createShared(long deviceBytes, SharedAccess access)
      throws IOException {
    return create(
        RequestLogLayout.SHARED,
        header(deviceBytes)
            .putLong(IO_TIMEOUT, access.ioTimeout().toMillis())
            .putLong(CONTACT, KernelRequest.NEVER));
  }

  static NativeFileDescriptor create(long deviceBytes, RequestLogLayout layout) throws IOException {
    return create(layout, header(deviceBytes));
  }

  private static ByteBuffer header(long deviceBytes) {
    return LibcFunction.struct(PAGE_BYTES).putLong(DEVICE_BYTES, deviceBytes);
  }

  private static NativeFileDescriptor create(RequestLogLayout layout, ByteBuffer header)
      throws IOException {
    NativeFileDescriptor log = NativeFileDescriptor.inMemory("mirrorctl-requests");
    try (FileChannel file = FileChannel.open(log.path(), StandardOpenOption.WRITE)) {
      file.write(header.putLong(0, layout.magic));
      file.write(ByteBuffer.allocate(1), layout.bytes() - 1);
      return log;
    } catch (IOException e) {
      log.close();
      throw e;
    }
  }

  /** Checks that this release can serve a log. Another worker might still be using the log. */
  static void checkLayout(Path path) throws IOException {
    open(path).close();
  }

  /**
   * Maps a request log into memory without changing it. Another worker might still be using the
   * log.
   */
  static RequestLog open(Path path) throws IOException {
    return open(path, RequestLogBudget.HOST, () -> {});
  }

  /**
   * Maps a request log like {@link #open(Path)}, with the given budget.
   *
   * @param afterTransition lets a simulation kill the worker after any change of a slot's state or
   *     of the capacity
   */
  static RequestLog open(Path path, RequestLogBudget budget, Runnable afterTransition)
      throws IOException {
    try (var file = FileChannel.open(path, StandardOpenOption.READ, StandardOpenOption.WRITE)) {
      ByteBuffer magic = ByteBuffer.allocate(Long.BYTES).order(ByteOrder.nativeOrder());
      file.read(magic);
      var layout = RequestLogLayout.of(magic.getLong(0), file.size());
      return new RequestLog(layout, new RequestLogMemory(file, layout, budget), afterTransition);
    } catch (NoSuchFileException e) {
      throw new IOException("the request log %s is missing".formatted(path), e);
    }
  }

  /** Takes over the log and returns the requests that it holds, oldest first. */
  List<KernelRequest> recover() {
    capacity = Math.clamp(memory.getInt(CAPACITY), layout.minCapacity, layout.maxCapacity);
    mapping.resize(capacity, () -> {});
    List<KernelRequest> found = new ArrayList<>();
    for (int slot = 0; slot < totalCapacity(); slot++) {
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
    request.queuedMillis = memory.getLong(at + QUEUED);
    return request;
  }

  /** Returns a zeroed slot for the kernel's next message, or null if no slot is free. */
  @Nullable KernelRequest allocate() {
    int slot = usedSlots.nextClearBit(0);
    if (slot == totalCapacity()) {
      return null;
    }
    usedSlots.set(slot);
    for (int at = 0; at < RequestLogLayout.SLOT_BYTES; at += Long.BYTES) {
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
    lastRequestedPages = pages;
    int first = usedPages.nextClearBit(0);
    while (first + pages <= totalCapacity()) {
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
    memory.putLong(at + QUEUED, request.queuedMillis);
    usedPages.set(request.page, request.page + request.pages());
    transition(request, KernelRequest.State.PENDING);
  }

  void transition(KernelRequest request, KernelRequest.State state) {
    int at = slotStart(request.slot);
    memory.putInt(at + ERRNO, request.errno);
    VarHandle.releaseFence();
    memory.putInt(at + STATE, state.ordinal());
    VarHandle.releaseFence();
    if (state == KernelRequest.State.FREE) {
      usedSlots.clear(request.slot);
      if (request.state != KernelRequest.State.RECEIVING) {
        usedPages.clear(request.page, request.page + request.pages());
      }
    }
    request.state = state;
    afterTransition.run();
  }

  boolean isInReserve(KernelRequest request) {
    return request.slot >= capacity || request.page + request.pages() > capacity;
  }

  /** Returns the number of data pages, and also of slots, that can hold acknowledged writes. */
  int capacity() {
    return capacity;
  }

  private int totalCapacity() {
    return capacity + layout.reserve;
  }

  /** Returns the number of pages that the last call of {@link #assignPages} tried to find. */
  int lastRequestedPages() {
    return lastRequestedPages;
  }

  /** Returns whether a smaller capacity covers all requests that have been completely received. */
  boolean fitsInto(int smaller) {
    return usedSlots.length() <= smaller && usedPages.length() <= smaller;
  }

  /** Changes the capacity. The memory must be populated, and all requests must fit into it. */
  void setCapacity(int pages) {
    memory.putInt(CAPACITY, pages);
    VarHandle.releaseFence();
    capacity = pages;
    afterTransition.run();
  }

  RequestLogLayout layout() {
    return layout;
  }

  RequestLogMemory mapping() {
    return mapping;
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
   * Returns the offset of the message area in the request's slot. The area is 112 bytes long and is
   * reserved for the {@link KernelBlockRequestChannel}.
   */
  int messageStart(KernelRequest request) {
    return slotStart(request.slot) + MESSAGE;
  }

  int dataStart(KernelRequest request) {
    return layout.pageStart(request.page);
  }

  private int slotStart(int slot) {
    return layout.slotStart(slot);
  }

  /** Returns the largest size that the array has had. */
  long deviceBytes() {
    return memory.getLong(DEVICE_BYTES);
  }

  void growTo(long bytes) {
    memory.putLong(DEVICE_BYTES, Math.max(bytes, deviceBytes()));
  }

  /** Returns whether other hosts may write to the array at the same time. */
  boolean isShared() {
    return layout == RequestLogLayout.SHARED;
  }

  /** Returns the settings of a shared attachment, or empty for an exclusive one. */
  Optional<SharedAccess> sharing() {
    return isShared()
        ? Optional.of(new SharedAccess(Duration.ofMillis(memory.getLong(IO_TIMEOUT))))
        : Optional.empty();
  }

  /** Sets the times of a shared log, unless an earlier worker has done so. */
  void startClocks(long millis) {
    if (contactMillis() == KernelRequest.NEVER) {
      setQueuedSince(millis);
      VarHandle.releaseFence();
      setContact(millis);
    }
  }

  /** Returns the time at which the most recent request that a node has answered was sent. */
  long contactMillis() {
    return memory.getLong(CONTACT);
  }

  void setContact(long millis) {
    memory.putLong(CONTACT, millis);
  }

  /** Returns the earliest time at which a request that is still in the kernel may have arrived. */
  long queuedSinceMillis() {
    return memory.getLong(QUEUED_SINCE);
  }

  void setQueuedSince(long millis) {
    memory.putLong(QUEUED_SINCE, millis);
  }

  /**
   * Returns whether a node has refused this client permanently, or its {@link IoDeadline} has
   * passed. The request log remembers this, because the nodes themselves might forget it.
   */
  boolean isRevoked() {
    return memory.getInt(REVOKED) != 0;
  }

  void revoke() {
    memory.putInt(REVOKED, 1);
  }

  /**
   * Unmaps the log without changing it, and returns its share of the budget. The connection to the
   * node must no longer transfer data of the log.
   */
  @Override
  public void close() {
    mapping.close();
  }
}
