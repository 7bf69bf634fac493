package io.mirrorctl.core.bitmap;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import io.mirrorctl.core.bitmap.ModelMember.State;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.Random;
import java.util.Set;
import java.util.stream.IntStream;

/**
 * A single-threaded model of a mirror with two roles and three members. It performs random array
 * operations, and checks after every small step whether a power failure at that moment would leave
 * the members different in a chunk whose bit is not set.
 *
 * <p>Tests plant bugs by overriding the protected methods.
 */
class ModelArray implements BitmapStorage {
  /** Thrown to simulate a power failure in the middle of an operation. */
  static final class PowerCut extends Error {
    private static final long serialVersionUID = 1L;
  }

  /** Thrown when the invariant is violated. */
  static final class MissingBitError extends AssertionError {
    private static final long serialVersionUID = 1L;

    MissingBitError(String message) {
      super(message);
    }
  }

  private static final class Write {
    final SectorRange range;
    final List<Integer> blocks;
    final List<ModelMember> pending;
    final int value;
    boolean missed;

    Write(SectorRange range, List<Integer> blocks, List<ModelMember> pending, int value) {
      this.range = range;
      this.blocks = blocks;
      this.pending = pending;
      this.value = value;
    }
  }

  private static final int ROLES = 2;
  private static final long SECTORS_PER_BLOCK = 4;
  private static final BitmapGeometry GEOMETRY = new BitmapGeometry(31000 * 8L, 4096);

  /**
   * The chunks that the model uses, each two blocks long. Some are adjacent, and some are at page
   * boundaries.
   */
  private static final long[] CHUNKS = {0, 1, 2, 2047, 2048, 30718, 30719, 30720, 30721, 30999};

  private static final int BLOCKS = CHUNKS.length * 2;

  private final Random random;
  private final boolean mergesAllBitmaps;

  /** Counts the situations that this run has encountered, to verify that it had useful coverage. */
  final Multiset<String> eventCounts = HashMultiset.create();

  private final List<ModelMember> members = new ArrayList<>();
  private final List<Write> writes = new ArrayList<>();
  private WriteIntentBitmap bitmap;
  private long events = 1;
  private boolean hasUnrecordedFailure;
  private int lastValue;
  private long stepsToPowerCut;

  /** The index in CHUNKS of the chunk that is being copied, or -1 if there is none. */
  private int copyingIndex = -1;

  private boolean fullRebuild;
  private int rebuiltBlocks;
  private boolean injectsFaults = true;

  ModelArray(long seed) {
    this(seed, false);
  }

  /**
   * Creates the model.
   *
   * @param mergesAllBitmaps whether assembly loads the bits of all members that appear to be in
   *     sync. Otherwise, it reads one member, and the superblocks record a failed member before
   *     more data is written
   */
  ModelArray(long seed, boolean mergesAllBitmaps) {
    random = new Random(seed);
    this.mergesAllBitmaps = mergesAllBitmaps;
    for (String name : List.of("a", "b", "c")) {
      State state = members.size() < ROLES ? State.IN_SYNC : State.SPARE;
      members.add(new ModelMember(name, state, BLOCKS, (int) GEOMETRY.strideBytes()));
    }
    bitmap = newBitmap(FakeSlotStorage.headerOf(GEOMETRY));
    members.forEach(member -> member.events = member.state == State.SPARE ? -1 : events);
    schedulePowerCut();
  }

  private WriteIntentBitmap newBitmap(io.mirrorctl.core.format.BitmapHeader header) {
    Env real = Env.system();
    Env env = new Env(real.ticker(), real.wallClock(), random, Runnable::run, real.timer());
    return new WriteIntentBitmap(GEOMETRY, header, this, env);
  }

  private interface IoAction {
    void run() throws IOException;
  }

  private static boolean tryIo(IoAction io) {
    try {
      io.run();
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  private boolean shouldInjectFault(double probability) {
    return injectsFaults && random.nextDouble() < probability;
  }

  private List<ModelMember> membersIn(State state) {
    return members.stream().filter(m -> m.state == state).toList();
  }

  // The state after a power failure

  private void step() {
    check();
    if (--stepsToPowerCut <= 0) {
      throw new PowerCut();
    }
  }

  private void check() {
    List<ModelMember> holders = inSyncAfterPowerCut();
    for (ModelMember holder : holders) {
      long cleared = FakeSlotStorage.eventsClearedIn(holder.slot);
      List<ModelMember> comparable =
          members.stream()
              .filter(
                  m -> m.state == State.IN_SYNC || (m.state == State.OUT && m.events >= cleared))
              .toList();
      for (int block = 0; block < BLOCKS; block++) {
        List<ModelMember> read = mergesAllBitmaps ? holders : List.of(holder);
        long chunk = CHUNKS[block / 2];
        if (read.stream().noneMatch(member -> FakeSlotStorage.bitIn(member.slot, chunk))) {
          checkEqual(block, comparable, holder);
        }
      }
    }
  }

  /**
   * Returns the members that would appear to be in sync. The superblocks do not show a failure that
   * has not been recorded yet.
   */
  private List<ModelMember> inSyncAfterPowerCut() {
    return members.stream()
        .filter(m -> m.state == State.IN_SYNC || (m.state == State.OUT && m.events == events))
        .toList();
  }

  private static void checkEqual(int block, List<ModelMember> comparable, ModelMember holder) {
    Set<Integer> outcomes = new HashSet<>();
    comparable.forEach(member -> outcomes.addAll(member.possibleValues(block)));
    if (outcomes.size() > 1) {
      List<String> names = comparable.stream().map(m -> m.name).toList();
      throw new MissingBitError(
          "chunk %d of %s may hold %s, and its bit on %s is clear"
              .formatted(CHUNKS[block / 2], names, outcomes, holder.name));
    }
  }

  // The bitmap storage

  @Override
  public void writePages(List<BitmapPage> pages) throws IOException {
    List<ModelMember> targets = new ArrayList<>(members);
    Collections.shuffle(targets, random);
    for (ModelMember member : targets) {
      if (member.receivesWrites() && !writeAll(member, pages)) {
        fail(member);
      }
    }
    if (shouldInjectFault(0.02)) {
      throw new IOException("pages not written");
    }
  }

  private boolean writeAll(ModelMember member, List<BitmapPage> pages) {
    List<int[]> sectors = new ArrayList<>();
    for (int page = 0; page < pages.size(); page++) {
      for (int sector = 0; sector < BitmapPage.BYTES / 512; sector++) {
        sectors.add(new int[] {page, sector});
      }
    }
    Collections.shuffle(sectors, random);
    for (int[] s : sectors) {
      if (shouldInjectFault(0.0005) && mayFail(member)) {
        return false;
      }
      BitmapPage page = pages.get(s[0]);
      byte[] bytes = new byte[512];
      page.image().get(s[1] * 512, bytes);
      persistSector(member, (int) page.offsetBytes() + s[1] * 512, bytes);
    }
    return true;
  }

  /** Makes one sector of the slot durable. */
  protected void persistSector(ModelMember member, int offset, byte[] sector) {
    if (java.util.Arrays.mismatch(member.slot, offset, offset + 512, sector, 0, 512) >= 0) {
      System.arraycopy(sector, 0, member.slot, offset, 512);
      step();
    }
  }

  @Override
  public void flushMembers() throws IOException {
    for (ModelMember member : members) {
      if (!member.receivesWrites()) {
        continue;
      }
      if (shouldInjectFault(0.02) && mayFail(member)) {
        fail(member);
      } else {
        member.flush();
        step();
      }
    }
  }

  @Override
  public OptionalLong clearableAtEvents() {
    return membersIn(State.IN_SYNC).size() == ROLES && !hasUnrecordedFailure
        ? OptionalLong.of(events)
        : OptionalLong.empty();
  }

  // The array

  private boolean mayFail(ModelMember member) {
    return member.state == State.RECEIVING || membersIn(State.IN_SYNC).size() > 1;
  }

  private void fail(ModelMember member) {
    eventCounts.add("member failed");
    boolean wasInSync = member.state == State.IN_SYNC;
    member.state = wasInSync || !fullRebuild ? State.OUT : State.SPARE;
    if (wasInSync) {
      hasUnrecordedFailure = true;
    }
  }

  /**
   * Records failed members in the superblocks. This happens before a write that missed such a
   * member is acknowledged, and before any data is written whose bits the member may lack.
   */
  private void recordFailures() throws IOException {
    while (hasUnrecordedFailure) {
      hasUnrecordedFailure = false;
      boolean written = false;
      try {
        raiseEvents();
        written = true;
      } finally {
        hasUnrecordedFailure |= !written;
      }
    }
  }

  private boolean tryPrepareDataWrite() {
    return mergesAllBitmaps || tryIo(this::recordFailures);
  }

  private void raiseEvents() throws IOException {
    long next = events + 1;
    bitmap.updateHeader(h -> h.toBuilder().events(next).build());
    events = next;
    members.stream().filter(m -> m.state == State.IN_SYNC).forEach(m -> m.events = events);
  }

  private void startWrite() {
    int first = random.nextInt(BLOCKS);
    List<Integer> blocks = new ArrayList<>(List.of(first));
    boolean neighbour = first + 1 < BLOCKS && CHUNKS[(first + 1) / 2] - CHUNKS[first / 2] <= 1;
    if (random.nextBoolean() && neighbour) {
      blocks.add(first + 1);
    }
    if (blocks.stream().anyMatch(b -> isWriting(b) || b / 2 == copyingIndex)) {
      return;
    }
    SectorRange range =
        new SectorRange(sector(first), sector(blocks.getLast()) + SECTORS_PER_BLOCK);
    if (tryIo(() -> bitmap.startWrite(range))) {
      if (!tryPrepareDataWrite()) {
        bitmap.endWrite(range, true);
        return;
      }
      List<ModelMember> targets =
          new ArrayList<>(members.stream().filter(ModelMember::receivesWrites).toList());
      writes.add(new Write(range, blocks, targets, ++lastValue));
    }
  }

  private static long sector(int block) {
    return CHUNKS[block / 2] * 8 + (block % 2) * SECTORS_PER_BLOCK;
  }

  private boolean isWriting(int block) {
    return writes.stream().anyMatch(w -> w.blocks.contains(block));
  }

  private void continueWrite() {
    if (writes.isEmpty()) {
      return;
    }
    Write write = writes.get(random.nextInt(writes.size()));
    if (!write.pending.isEmpty()) {
      ModelMember member = write.pending.remove(random.nextInt(write.pending.size()));
      if (shouldInjectFault(0.02)) {
        write.missed |= !mayFail(member) || random.nextBoolean();
        if (member.receivesWrites() && mayFail(member)) {
          fail(member);
        }
      } else if (member.receivesWrites()) {
        write.blocks.forEach(block -> member.write(block, write.value));
      }
      step();
    }
    if (shouldInjectFault(0.02)) {
      write.missed |= !write.pending.isEmpty();
      write.pending.clear();
    }
    if (write.pending.isEmpty() && tryIo(this::recordFailures)) {
      endWrite(write.range, !write.missed);
      writes.remove(write);
    }
  }

  protected void endWrite(SectorRange range, boolean onAllMembers) {
    bitmap.endWrite(range, onAllMembers);
  }

  /** Tries to complete all requests, and returns whether none is in flight. */
  private boolean tryDrain() {
    for (int i = 0; i < 50 && !writes.isEmpty(); i++) {
      continueWrite();
    }
    return writes.isEmpty() && copyingIndex < 0 && !hasUnrecordedFailure;
  }

  /** Assigns the vacant role to a failed or new member. */
  private void addMember() {
    boolean missing =
        membersIn(State.IN_SYNC).size() < ROLES && membersIn(State.RECEIVING).isEmpty();
    if (!missing || !tryDrain()) {
      return;
    }
    List<ModelMember> candidates =
        members.stream().filter(m -> m.state == State.OUT || m.state == State.SPARE).toList();
    ModelMember member = candidates.get(random.nextInt(candidates.size()));
    fullRebuild = member.state == State.SPARE || member.events < bitmap.header().eventsCleared();
    rebuiltBlocks = 0;
    if (fullRebuild) {
      member.events = -1;
    } else {
      bitmap.markDirtyNeeded();
    }
    member.state = State.RECEIVING;
  }

  private void recoverBlock() {
    for (ModelMember member : membersIn(State.RECEIVING)) {
      while (fullRebuild
          && random.nextInt(4) > 0
          && rebuiltBlocks < BLOCKS
          && !isWriting(rebuiltBlocks)) {
        member.write(rebuiltBlocks, membersIn(State.IN_SYNC).getFirst().read(rebuiltBlocks));
        rebuiltBlocks++;
        step();
      }
    }
  }

  private void activateMember() throws IOException {
    List<ModelMember> receiving = membersIn(State.RECEIVING);
    boolean done = fullRebuild ? rebuiltBlocks == BLOCKS : bitmap.neededChunks() == 0;
    if (receiving.isEmpty() || !done || !tryDrain()) {
      return;
    }
    bitmap.rewriteAll();
    ModelMember member = receiving.getFirst();
    flushMembers();
    if (member.state == State.RECEIVING && !hasUnrecordedFailure) {
      long next = events + 1;
      bitmap.updateHeader(h -> h.toBuilder().events(next).build());
      if (member.state == State.RECEIVING && !hasUnrecordedFailure) {
        events = next;
        member.state = State.IN_SYNC;
        membersIn(State.IN_SYNC).forEach(m -> m.events = next);
        eventCounts.add(fullRebuild ? "recovery in full" : "recovery by bitmap");
        step();
      }
    }
  }

  private void copyChunk() {
    if (copyingIndex < 0) {
      OptionalLong next = bitmap.nextNeeded(CHUNKS[random.nextInt(CHUNKS.length)]);
      int index = next.isEmpty() ? -1 : java.util.Arrays.binarySearch(CHUNKS, next.getAsLong());
      if (index >= 0 && !isWriting(index * 2) && !isWriting(index * 2 + 1)) {
        copyingIndex = index;
        assertTrue(bitmap.startSync(CHUNKS[index]), "a needed chunk is not to be copied");
      } else if (next.isPresent() && index < 0) {
        copyUnused(next.getAsLong());
      }
      return;
    }
    if (!tryPrepareDataWrite()) {
      return;
    }
    boolean copied = true;
    ModelMember source = membersIn(State.IN_SYNC).getFirst();
    for (int block = copyingIndex * 2; block < copyingIndex * 2 + 2; block++) {
      for (ModelMember member : members) {
        if (member != source && member.receivesWrites()) {
          copied &= !shouldInjectFault(0.05);
          if (copied) {
            member.write(block, source.read(block));
            step();
          }
        }
      }
    }
    bitmap.endSync(CHUNKS[copyingIndex], copied);
    eventCounts.add(copied ? "chunk copied" : "copy failed");
    copyingIndex = -1;
  }

  /** Copies a chunk whose bit was set in advance for writes that never came. */
  private void copyUnused(long chunk) {
    assertTrue(bitmap.startSync(chunk), "a needed chunk is not to be copied");
    bitmap.endSync(chunk, true);
    eventCounts.add("chunk copied in vain");
  }

  private static void assertTrue(boolean holds, String message) {
    if (!holds) {
      throw new AssertionError(message);
    }
  }

  private void sweep() {
    long dirty = bitmap.dirtyChunks();
    tryIo(bitmap::sweep);
    if (bitmap.dirtyChunks() < dirty) {
      eventCounts.add(
          membersIn(State.OUT).isEmpty() ? "bits cleared" : "bits cleared, a member is out");
    }
  }

  // The run

  /** Performs the given number of random operations. */
  void run(int operations) {
    recover();
    for (int i = 0; i < operations; i++) {
      try {
        performRandomOperation();
        check();
      } catch (PowerCut cut) {
        recover();
      }
    }
  }

  private void performRandomOperation() {
    switch (random.nextInt(26)) {
      case 0, 1, 2, 3 -> startWrite();
      case 4, 5, 6, 7, 8, 9, 10 -> continueWrite();
      case 11, 12, 13 -> sweep();
      case 14 -> tryIo(random.nextInt(4) == 0 ? bitmap::flushClean : bitmap::rewriteAll);
      case 15, 16, 17 -> copyChunk();
      case 18, 23 -> addMember();
      case 19, 20 -> recoverBlock();
      case 21, 24 -> tryIo(this::activateMember);
      case 22 -> tryIo(this::flushMembers);
      default -> {
        int block = random.nextInt(BLOCKS);
        if (random.nextInt(8) == 0) {
          tryIo(() -> bitmap.markNeeded(SectorRange.ofLength(sector(block), 1)));
        }
      }
    }
  }

  private void schedulePowerCut() {
    stepsToPowerCut = 1L + random.nextInt(800);
  }

  private void recover() {
    eventCounts.add("power cut");
    boolean cutAgain = true;
    while (cutAgain) {
      cutAgain = false;
      members.forEach(member -> member.cutPower(random));
      writes.clear();
      copyingIndex = -1;
      schedulePowerCut();
      for (ModelMember member : membersIn(State.RECEIVING)) {
        member.state = fullRebuild ? State.SPARE : State.OUT;
      }
      inSyncAfterPowerCut().forEach(member -> member.state = State.IN_SYNC);
      hasUnrecordedFailure = false;
      List<ModelMember> inSync = membersIn(State.IN_SYNC);
      byte[] slot = inSync.get(random.nextInt(inSync.size())).slot.clone();
      bitmap =
          newBitmap(
              slot[0] == 0 ? FakeSlotStorage.headerOf(GEOMETRY) : FakeSlotStorage.headerIn(slot));
      for (ModelMember member : mergesAllBitmaps ? inSync : List.<ModelMember>of()) {
        bitmap.load(FakeSlotStorage.bitsIn(member.slot, GEOMETRY));
      }
      bitmap.load(FakeSlotStorage.bitsIn(slot, GEOMETRY));
      try {
        check();
        boolean ready = false;
        while (!ready) {
          ready = tryIo(bitmap::rewriteAll);
        }
      } catch (PowerCut again) {
        cutAgain = true;
      }
    }
  }

  /**
   * Completes all operations successfully. All bits must then be clear, and all members identical.
   */
  void quiesce() {
    injectsFaults = false;
    stepsToPowerCut = Long.MAX_VALUE;
    for (int i = 0; i < 3000; i++) {
      switch (i % 4) {
        case 0 -> continueWrite();
        case 1 -> copyChunk();
        case 2 -> {
          addMember();
          recoverBlock();
          tryIo(this::recordFailures);
        }
        default -> tryIo(this::activateMember);
      }
    }
    tryIo(bitmap::flushClean);
    check();
    assertTrue(bitmap.dirtyChunks() == 0, "still dirty: " + bitmap.dirtyRanges());
    List<ModelMember> inSync = membersIn(State.IN_SYNC);
    assertTrue(inSync.size() == ROLES, "the array did not come to rest");
    assertTrue(
        IntStream.range(0, BLOCKS).allMatch(b -> inSync.get(0).read(b) == inSync.get(1).read(b)),
        "members differ at rest");
  }
}
