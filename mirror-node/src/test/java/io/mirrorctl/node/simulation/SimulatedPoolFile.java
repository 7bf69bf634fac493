package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collection;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.function.LongConsumer;

/** The content of a sparse member file in a simulated pool. Every write is durable. */
final class SimulatedPoolFile {
  private static final int PAGE = 4096;

  private final TreeMap<Long, byte[]> pages = new TreeMap<>();

  /** The pages that other files may have too, which are copied before a change. */
  private final Map<Long, byte[]> cloned = new TreeMap<>();

  private final TreeSet<Long> unreadablePages = new TreeSet<>();
  private final List<Handle> handles = new ArrayList<>();
  private long size;
  private boolean defective;
  private LongConsumer readListener = _ -> {};
  private boolean hidesHoles;
  private boolean partial;
  private int writesToDrop;
  private long readBytes;
  private long writtenBytes;
  private long surplusBytes;

  long size() {
    return size;
  }

  long allocated() {
    return (long) pages.size() * PAGE + surplusBytes;
  }

  /** Makes the file report storage that its data does not need. */
  void setSurplusBytes(long bytes) {
    surplusBytes = bytes;
  }

  long writtenBytes() {
    return writtenBytes;
  }

  long readBytes() {
    return readBytes;
  }

  /** Makes this the file of a build, whose fence no other class models. */
  void setPartial() {
    partial = true;
  }

  /** Makes the next writes of nodes succeed without an effect. */
  void dropWrites(int count) {
    writesToDrop = count;
  }

  /** Makes the file report its holes as data. */
  void hideHoles() {
    hidesHoles = true;
  }

  void extend(long bytes) {
    size = Math.max(size, bytes);
  }

  /** Makes all further requests fail with an I/O error. */
  void breakDown() {
    defective = true;
  }

  /** Makes the nodes' reads of an allocated page fail until it is overwritten. */
  void makeUnreadable(long offset) {
    unreadablePages.add(offset / PAGE);
  }

  /** Ends the errors of {@link #breakDown}. */
  void recover() {
    defective = false;
  }

  /** Makes the writers learn that unflushed writes may be lost, as after a power failure. */
  void reportLoss() {
    handles.forEach(handle -> handle.hasLostWrites = handle.writable);
  }

  SimulatedPoolFile copy() {
    var copy = new SimulatedPoolFile();
    copy.size = size;
    pages.forEach((number, page) -> copy.pages.put(number, page.clone()));
    return copy;
  }

  boolean isOpen(boolean forWriting) {
    handles.removeIf(handle -> handle.user.hasEnded() || handle.isCutOff());
    return handles.stream().anyMatch(handle -> handle.writable || !forWriting);
  }

  byte[] peek(long offset, int length) {
    byte[] data = new byte[length];
    for (int done = 0; done < length; ) {
      int inPage = (int) ((offset + done) % PAGE);
      int count = Math.min(length - done, PAGE - inPage);
      byte[] page = pages.get((offset + done) / PAGE);
      if (page != null) {
        System.arraycopy(page, inPage, data, done, count);
      }
      done += count;
    }
    return data;
  }

  void poke(long offset, byte[] data) {
    for (int done = 0; done < data.length; ) {
      int inPage = (int) ((offset + done) % PAGE);
      int count = Math.min(data.length - done, PAGE - inPage);
      long number = (offset + done) / PAGE;
      unreadablePages.remove(number);
      if (cloned.remove(number) != null) {
        pages.put(number, pages.get(number).clone());
      }
      byte[] page = pages.computeIfAbsent(number, _ -> new byte[PAGE]);
      System.arraycopy(data, done, page, inPage, count);
      done += count;
    }
  }

  private void zero(long offset, long length) {
    for (long number :
        List.copyOf(pages.subMap(offset / PAGE, Math.ceilDiv(offset + length, PAGE)).keySet())) {
      long from = Math.max(offset, number * PAGE);
      long to = Math.min(offset + length, (number + 1) * PAGE);
      poke(from, new byte[(int) (to - from)]);
      if (to - from == PAGE) {
        pages.remove(number);
      }
    }
  }

  /** Shares the allocated pages of a range of another file. */
  void cloneFrom(SimulatedPoolFile source, long from, long to, long length) {
    source
        .pages
        .subMap(from / PAGE, (from + length) / PAGE)
        .forEach((number, page) -> {
          pages.put(number + (to - from) / PAGE, page);
          cloned.put(number + (to - from) / PAGE, page);
          source.cloned.put(number, page);
        });
  }

  Collection<byte[]> clonedPages() {
    return cloned.values();
  }

  Map<Long, byte[]> pagesFrom(long offset) {
    return pages.tailMap(offset / PAGE);
  }

  /** Returns the file as its own host sees it, without delays or faults. */
  BlockDevice local() {
    return new Local();
  }

  private final class Local implements BlockDevice {
    @Override
    public String name() {
      return "a simulated file";
    }

    @Override
    public long sizeBytes() {
      return size;
    }

    @Override
    public BlockSizes blockSizes() {
      return new BlockSizes(512, PAGE, 1 << 20);
    }

    @Override
    public Set<DeviceFeature> features() {
      return Set.of();
    }

    @Override
    public void read(long offset, ByteBuffer into) {
      into.put(peek(offset, into.remaining()));
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) {
      byte[] data = new byte[from.remaining()];
      from.get(data);
      poke(offset, data);
      writtenBytes += data.length;
    }

    @Override
    public void flush() {}

    @Override
    public void discard(long offset, long length, Set<WriteOption> options) {
      zero(offset, length);
    }

    @Override
    public void writeZeroes(long offset, long length, Set<WriteOption> options) {
      zero(offset, length);
    }

    @Override
    public List<Extent> extents(long offset, long length) {
      Long next = pages.ceilingKey(offset / PAGE);
      boolean isHole = next == null || next > offset / PAGE;
      long end = next == null ? Long.MAX_VALUE : (isHole ? next : next + 1) * PAGE;
      return List.of(new Extent(Math.min(length, end - offset), isHole, isHole));
    }

    @Override
    public void close() {}
  }

  /** Sets the listener that receives the offset of each read of a node before it is sent. */
  void setReadListener(LongConsumer listener) {
    readListener = listener;
  }

  BlockDevice open(String name, SimulatedPool pool, PoolCaller user, boolean writable) {
    var handle = new Handle(name, pool, user, writable);
    handles.add(handle);
    return handle;
  }

  /** The file as one incarnation has opened it. */
  private final class Handle implements VolatileCacheDevice, FenceableDevice {
    private final String name;
    private final SimulatedPool pool;
    private final PoolCaller user;
    private final boolean writable;
    private long knownSize = size;
    private boolean closed;
    private boolean hasLostWrites;

    /** Completes when the server no longer holds a write that has failed on the node. */
    private CompletableFuture<?> lateWrites = CompletableFuture.completedFuture(true);

    Handle(String name, SimulatedPool pool, PoolCaller user, boolean writable) {
      this.name = name;
      this.pool = pool;
      this.user = user;
      this.writable = writable;
    }

    private boolean isCutOff() {
      return partial && pool.isFenced(user);
    }

    private void begin(long offset, long length) throws IOException {
      if (closed) {
        throw new DeviceException(IoFailure.CLOSED, name + " is closed");
      }
      lateWrites.join(); // The server accepts a new connection only after they have ended.
      pool.travel(user);
      if (!isConnected() || user.hasEnded() || isCutOff()) {
        throw new DeviceException(IoFailure.GONE, name + " is unreachable");
      }
      if (hasLostWrites) {
        throw new DeviceException(IoFailure.VOLATILE_LOSS, name + " has lost its cache");
      }
      if (defective) {
        throw new DeviceException(IoFailure.OTHER, name + ": I/O error");
      }
      if (offset + length > size) {
        throw new DeviceException(IoFailure.INVALID, name + ": the request is beyond the end");
      }
    }

    /** {@link ClientWrites} models the fences of the file's disk server, without any requests. */
    @Override
    public FenceResult fence(Map<Integer, Long> victims) {
      return FenceResult.NOT_POSSIBLE;
    }

    @Override
    public void fenceBeforeNextRequest(Map<Integer, Long> victims) {}

    @Override
    public String name() {
      return name;
    }

    @Override
    public long sizeBytes() {
      return knownSize;
    }

    @Override
    public long remeasure() throws IOException {
      begin(0, 0);
      knownSize = size;
      return knownSize;
    }

    @Override
    public BlockSizes blockSizes() {
      return new BlockSizes(512, PAGE, 1 << 20);
    }

    @Override
    public Set<DeviceFeature> features() {
      return EnumSet.of(
          DeviceFeature.DISCARD,
          DeviceFeature.DISCARD_ZEROES,
          DeviceFeature.FAST_ZEROES,
          DeviceFeature.SHARED_FLUSH);
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      readListener.accept(offset);
      begin(offset, into.remaining());
      if (!unreadablePages
          .subSet(offset / PAGE, Math.ceilDiv(offset + into.remaining(), PAGE))
          .isEmpty()) {
        throw new DeviceException(IoFailure.MEDIUM, name + ": unreadable sector");
      }
      readBytes += into.remaining();
      into.put(peek(offset, into.remaining()));
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      byte[] data = new byte[from.remaining()];
      from.get(data);
      user.onFileWrite(offset);
      Optional<ClientWrites.Write> write = user.world().clientWrites().find(user, offset, data);
      if (write.isPresent() && !closed && !defective && user.reaches(pool)) {
        writeForClient(write.get(), offset, data, options);
      } else {
        begin(offset, data.length);
        store(offset, data, options);
      }
    }

    private void writeForClient(
        ClientWrites.Write write, long offset, byte[] data, Set<WriteOption> options)
        throws IOException {
      lateWrites.join();
      CompletableFuture<?> sent =
          user.world()
              .clientWrites()
              .send(
                  write,
                  user,
                  pool,
                  SimulatedPoolFile.this,
                  () -> {
                    store(offset, data, options);
                    return true;
                  });
      Await.atMost(sent, user.world().timing().request(), user.node().env());
      if (!sent.isDone()) {
        lateWrites = CompletableFuture.allOf(lateWrites, sent).handle((_, _) -> true);
        throw new DeviceException(IoFailure.TIMEOUT, name + " does not respond");
      }
      var _ = Await.join(sent);
    }

    @Override
    public boolean hasWritesInDoubt() {
      return !lateWrites.isDone();
    }

    private void store(long offset, byte[] data, Set<WriteOption> options) throws IOException {
      if (writesToDrop > 0) {
        writesToDrop--;
        return;
      }
      if (SimulatedVolumes.isData(offset, size)
          && !pages.containsKey(offset / PAGE)
          && pool.isFull()) {
        throw new DeviceException(IoFailure.NO_SPACE, name + ": no space left");
      }
      pool.images()
          .change(
              SimulatedPoolFile.this, file -> file.write(offset, ByteBuffer.wrap(data), options));
    }

    @Override
    public void flush() throws IOException {
      begin(0, 0);
    }

    @Override
    public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
      user.onFileWrite(offset);
      begin(offset, length);
      pool.images().change(SimulatedPoolFile.this, file -> file.discard(offset, length, options));
    }

    @Override
    public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
      user.onFileWrite(offset);
      begin(offset, length);
      pool.images()
          .change(SimulatedPoolFile.this, file -> file.writeZeroes(offset, length, options));
    }

    @Override
    public List<Extent> extents(long offset, long length) throws IOException {
      begin(offset, length);
      if (hidesHoles) {
        return List.of(new Extent(length, false, false));
      }
      List<Extent> extents = new ArrayList<>();
      for (long done = 0; done < length; done += extents.getLast().length()) {
        extents.add(local().extents(offset + done, length - done).getFirst());
      }
      return List.copyOf(extents);
    }

    @Override
    public boolean isConnected() {
      return pool.serves(SimulatedPoolFile.this) && user.reaches(pool);
    }

    @Override
    public boolean isRemote() {
      return true;
    }

    @Override
    public void acknowledgeLoss() {
      hasLostWrites = false;
    }

    @Override
    public void close() {
      closed = true;
      handles.remove(this);
    }
  }
}
