package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.base.Ticker;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.io.ReadRepairDataVerifier;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.LongPredicate;
import java.util.function.Predicate;

/**
 * A verifier that compares the members' data with valid checksums and repairs corrupt copies
 * (invariant I14 in docs/reference/invariants.md). Damage that cannot be repaired is recorded in
 * the {@link DamageLog}.
 *
 * <ul>
 *   <li>If one member's copy matches the checksum, the other copies are rewritten from that member.
 *   <li>If no copy matches, the block is durably listed as damaged, and clients cannot read it.
 * </ul>
 *
 * <p>When no copy matches, the checksum is kept, because an offline member might hold the correct
 * data.
 *
 * <p>Threading: any thread. The caller must hold the range lock and, if the array is shared, a
 * resync window.
 */
public final class ChecksumVerifier implements ReadRepairDataVerifier {
  private final ArrayAccessMode access;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;
  private final MemberRangeBuffers.Reader reader;
  private final ChecksumLookup lookup;
  private final CorruptionReporter corruptionReporter;

  ChecksumVerifier(
      ArrayAccessMode access,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      ClusterPort cluster,
      MemberRangeBuffers.Reader reader,
      ChecksumLookup lookup,
      CorruptionReporter corruptionReporter) {
    this.access = access;
    this.members = members;
    this.gate = gate;
    this.writes = writes;
    this.bitmap = bitmap;
    this.cluster = cluster;
    this.reader = reader;
    this.lookup = lookup;
    this.corruptionReporter = corruptionReporter;
  }

  /**
   * The result of comparing the members' copies with their checksums.
   *
   * @param values the valid checksums
   * @param wrong for each block, the members whose copy does not match
   */
  public record Evaluation(BlockChecksums values, SortedMap<Long, List<MirrorLeg>> wrong) {}

  /** Compares the copies with the valid checksums. */
  public Evaluation evaluate(MemberRangeBuffers copies) throws IOException {
    BlockChecksums values = lookup.authoritative(copies.range(), false);
    if (cluster.isShared() && !copies.mismatches(values).isEmpty()) {
      values = lookup.authoritative(copies.range(), true);
    }
    return new Evaluation(values, copies.mismatches(values));
  }

  /** Reads a range of at most {@code ReadBalancingStrategy.UNIT_BYTES} from all in-sync members. */
  MemberRangeBuffers read(SectorRange range) throws IOException {
    return reader.read(range, false);
  }

  /**
   * Repairs corrupt blocks in the in-memory copies and, unless the array is read-only, on the
   * members.
   */
  public void repair(MemberRangeBuffers copies, Evaluation evaluation) throws IOException {
    Map<Long, ByteBuffer> correct = new HashMap<>();
    for (long block : evaluation.wrong().keySet()) {
      findCorrectCopy(block, copies.copiesOf(block), evaluation.values().get(block))
          .ifPresent(data -> correct.put(block, data));
    }
    LongPredicate isUnresolved =
        block -> evaluation.wrong().containsKey(block) && !correct.containsKey(block);
    for (SectorRange run :
        ChecksumBlockSectorConverter.sectorsWhere(
                copies.range(), isUnresolved.and(copies::areEqualAt))
            .ranges()) {
      corruptionReporter.unresolved(run, false);
    }
    for (SectorRange run :
        ChecksumBlockSectorConverter.sectorsWhere(
                copies.range(), isUnresolved.and(b -> !copies.areEqualAt(b)))
            .ranges()) {
      corruptionReporter.unresolved(run, true);
    }
    for (MirrorLeg leg : copies.images().keySet()) {
      for (SectorRange run : copies.differingRanges(leg, correct)) {
        corruptionReporter.recordCorruption(leg.member(), run, replace(copies, leg, run, correct));
      }
    }
    recordDamage(copies, evaluation.values());
  }

  /**
   * Returns a copy of the block that matches the checksum, if any member has one. Even a member
   * that is being rebuilt can supply the copy, because a combined checksum proves that its data is
   * current. A CRC-32C can match stale data too, so the block is then listed as uncertain.
   */
  private Optional<ByteBuffer> findCorrectCopy(
      long block, Map<MirrorLeg, ByteBuffer> inSync, int checksum) throws IOException {
    Optional<MirrorLeg> source = RepairSourceSelector.findMatching(inSync, checksum);
    if (source.isPresent() || RepairSourceSelector.isAmbiguous(inSync, checksum)) {
      return source.map(inSync::get);
    }
    Map<MirrorLeg, ByteBuffer> recovering = readRecovering(block);
    Optional<ByteBuffer> copy =
        RepairSourceSelector.findMatching(recovering, checksum).map(recovering::get);
    if (copy.isPresent()
        && BlockChecksums.of(ChecksumKind.COMBINED, 0, copy.get()).get(0) != checksum) {
      corruptionReporter.damage.uncertain(
          BadBlockLog.of(ChecksumBlockSectorConverter.sectorsOf(block)));
    }
    return copy;
  }

  /** Reads a block from the members that are being rebuilt. */
  Map<MirrorLeg, ByteBuffer> readRecovering(long block) throws IOException {
    return readBlock(block, MirrorLeg::isRecovering);
  }

  /**
   * Reads a block from the selected members, and omits from the result any member on which the read
   * fails.
   */
  private Map<MirrorLeg, ByteBuffer> readBlock(long block, Predicate<MirrorLeg> filter)
      throws IOException {
    Map<MirrorLeg, ByteBuffer> copies = new LinkedHashMap<>();
    long offset = block * BLOCK_BYTES;
    gate.enter();
    try {
      for (MirrorLeg leg : members.current().writable()) {
        if (filter.test(leg)
            && !members.isFailing(leg.member())
            && leg.member().canRead(offset, BLOCK_BYTES)) {
          ByteBuffer data = ByteBuffer.allocate(BLOCK_BYTES);
          if (ParallelMemberIo.attempt(leg, _ -> leg.member().read(offset, data.duplicate()))
              .isEmpty()) {
            copies.put(leg, data);
          }
        }
      }
    } finally {
      gate.exit();
    }
    return copies;
  }

  /**
   * Verifies one block of data before a read repair writes it over unreadable sectors. If the data
   * is corrupt and another member's copy matches the checksum, the data is corrected from that
   * copy.
   *
   * @return false if the data is corrupt and cannot be corrected; the unreadable copy might then be
   *     the only correct one
   */
  @Override
  public boolean verifyReplacement(long offset, ByteBuffer data, Set<Member> unreadable)
      throws IOException {
    long block = offset / BLOCK_BYTES;
    SectorRange range = ChecksumBlockSectorConverter.sectorsOf(block);
    int checksum = lookup.authoritative(range, false).get(block);
    if (checksum == BlockChecksums.NONE
        || (data.remaining() == BLOCK_BYTES && ChecksumFunction.matches(checksum, data))) {
      return true;
    }
    checksum = lookup.authoritative(range, true).get(block);
    Map<MirrorLeg, ByteBuffer> copies =
        readBlock(block, leg -> leg.isInSync() && !unreadable.contains(leg.member()));
    if (checksum == BlockChecksums.NONE || copies.isEmpty()) {
      return true;
    }
    Optional<ByteBuffer> correct = findCorrectCopy(block, copies, checksum);
    if (correct.isPresent()) {
      ChecksumBlockSectorConverter.copyOverlap(range.startBytes(), correct.get(), offset, data);
    } else {
      corruptionReporter.damage.found(BadBlockLog.of(range));
    }
    return correct.isPresent();
  }

  /**
   * Updates the damage log for a range. A block is listed if its copies still differ or if none of
   * them matches its checksum.
   */
  public void recordDamage(MemberRangeBuffers copies, BlockChecksums values) throws IOException {
    SectorRange range = copies.range();
    SortedMap<Long, List<MirrorLeg>> wrong = copies.mismatches(values);
    int count = copies.images().size();
    if ((count == 0 && !copies.isHole())
        || (wrong.isEmpty() && copies.areEqual() && !corruptionReporter.damage.isListed(range))) {
      return;
    }
    BadBlockLog damaged =
        ChecksumBlockSectorConverter.sectorsWhere(
            range, block -> wrong.containsKey(block) && wrong.get(block).size() == count);
    // Members are expected to differ where a resync is pending.
    BadBlockLog differing =
        ChecksumBlockSectorConverter.sectorsWhere(
            range,
            block ->
                !copies.areEqualAt(block)
                    && !bitmap.mayDiffer(
                        ChecksumBlockSectorConverter.sectorsOf(block).start()
                            / bitmap.geometry().chunkSectors()));
    corruptionReporter.damage.compared(
        BadBlockLog.of(range),
        ChecksumBlockSectorConverter.sectorsWhere(
                range,
                block ->
                    values.get(block) != BlockChecksums.NONE && !copies.isAmbiguous(block, values))
            .without(damaged),
        BadBlockLog.EMPTY,
        differing.without(damaged));
    corruptionReporter.damage.found(damaged);
  }

  /**
   * Replaces blocks in the in-memory copy of a member's data, and returns whether the blocks were
   * also written to the member.
   */
  boolean replace(
      MemberRangeBuffers copies, MirrorLeg leg, SectorRange run, Map<Long, ByteBuffer> data)
      throws IOException {
    for (long block : ChecksumBlockSectorConverter.blocksWithin(run)) {
      copies.blocks(leg, block, 1).put(data.get(block).duplicate());
    }
    try {
      return !access.isReadOnly() && rewrite(leg.member(), run, copies.slice(leg, run));
    } finally {
      corruptionReporter.changeCounters.recordChange(run);
    }
  }

  /**
   * Overwrites a member's corrupt copy, and returns whether the repair succeeded. The write is not
   * recorded in the write-intent bitmap, because the checksum still identifies the corrupt member
   * if the write is interrupted. A member that does not retain the written data is marked as
   * faulty.
   */
  boolean rewrite(Member member, SectorRange range, ByteBuffer correctData) throws IOException {
    Optional<ParallelMemberIo.Failure> failure;
    gate.enter();
    try {
      Optional<MirrorLeg> leg = members.readable(member);
      if (leg.isEmpty()) {
        return false;
      }
      failure =
          ParallelMemberIo.attempt(
              leg.get(), _ -> ReadRepair.overwrite(member, range, correctData));
    } finally {
      gate.exit();
    }
    if (failure.isPresent()) {
      writes.failMember(failure.get());
      members.awaitFailuresRecorded();
    }
    return failure.isEmpty();
  }

  /**
   * The result of {@link #correct}.
   *
   * @param values the valid checksums
   * @param damaged the sectors that no client may receive
   */
  record Verdict(BlockChecksums values, BadBlockLog damaged) {}

  /**
   * Repairs blocks, and copies their correct data into a client's buffer. A valid checksum decides
   * whether a block is damaged. Without one, the {@link DamageLog} does.
   *
   * @param blocks a range of whole blocks, at most one read unit long
   * @param offset the array offset that corresponds to the buffer's position
   */
  Verdict correct(SectorRange blocks, long offset, ByteBuffer into) throws IOException {
    BlockChecksums valid = BlockChecksums.none(blocks);
    List<SectorRange> unproven = new ArrayList<>();
    for (SectorRange part : members.current().splitAtBadBlocks(BadBlockLog.of(blocks))) {
      try (MemberRangeBuffers copies = reader.read(part, false)) {
        if (copies.images().isEmpty()) {
          continue;
        }
        Evaluation evaluation = evaluate(copies);
        repair(copies, evaluation);
        MirrorLeg first = copies.preferredOrFirst(Optional.empty());
        for (long block : ChecksumBlockSectorConverter.blocksWithin(part)) {
          int value = evaluation.values().get(block);
          valid.set(block, value);
          ByteBuffer data = copies.blocks(first, block, 1);
          // A member whose failure is not recorded yet may still be the source of a resync.
          boolean isCorrect =
              copies.areEqualAt(block)
                  && (value == BlockChecksums.NONE
                      ? !members.hasPendingFailures()
                      : ChecksumFunction.matches(value, data));
          if (isCorrect) {
            ChecksumBlockSectorConverter.copyOverlap(block * BLOCK_BYTES, data, offset, into);
          } else if (value != BlockChecksums.NONE) {
            unproven.add(ChecksumBlockSectorConverter.sectorsOf(block));
          }
        }
      }
    }
    return new Verdict(
        valid, BadBlockLog.of(unproven).union(corruptionReporter.damage.damagedIn(blocks)));
  }

  /**
   * A reporter of checksum mismatches. The reporter counts the mismatched blocks that have been
   * found since the array was assembled, and emits events for them. At most one event per minute is
   * reported for each combination of event type and disk.
   *
   * <p>Threading: any thread.
   */
  public static final class CorruptionReporter {
    private static final System.Logger LOG = System.getLogger(ChecksumVerifier.class.getName());
    private static final long REPORT_INTERVAL_NANOS = TimeUnit.MINUTES.toNanos(1);

    private final String name;
    private final Consumer<ArrayEvent> events;
    private final Ticker ticker;
    private final Map<String, Long> corruptBlocksByDisk = new TreeMap<>();
    private final Map<List<Object>, Long> lastReported = new HashMap<>();
    private long unresolved;

    private final DamageLog damage;
    private final RegionChangeCounters changeCounters = new RegionChangeCounters();

    CorruptionReporter(String name, Consumer<ArrayEvent> events, Ticker ticker, DamageLog damage) {
      this.damage = damage;
      this.name = name;
      this.events = events;
      this.ticker = ticker;
    }

    public RegionChangeCounters changeCounters() {
      return changeCounters;
    }

    /**
     * Counts a block that was corrupt when it was first read from a member, but correct when it was
     * read again.
     */
    void recordMisread(Member member, SectorRange range) {
      recordCorruption(member, range, false);
      if (isDue(List.of("misread", member.disk()))) {
        LOG.log(
            System.Logger.Level.WARNING,
            "{0}: {1} returned data that did not match its checksum at sectors {2}, but a second read was correct; check the cable, the controller and the memory",
            name,
            member.disk(),
            range);
      }
    }

    /** Counts blocks that were corrupt on one member and correct on another. */
    void recordCorruption(Member member, SectorRange range, boolean isCorrected) {
      String disk = member.disk();
      damage.countWrongBlocks(member.uuid(), blocks(range));
      synchronized (this) {
        corruptBlocksByDisk.merge(disk, blocks(range), Long::sum);
      }
      if (isCorrected) {
        report(new ArrayEvent.WrongDataCorrected(disk, range), disk);
      }
    }

    /** Counts and reports blocks for which no member matches the checksum. */
    void unresolved(SectorRange range, boolean disksDiffer) {
      synchronized (this) {
        unresolved += blocks(range);
      }
      report(
          disksDiffer ? new ArrayEvent.WrongData(range) : new ArrayEvent.ChecksumMismatch(range),
          "");
    }

    private static long blocks(SectorRange range) {
      return range.lengthBytes() / ChecksumArea.BLOCK_BYTES;
    }

    private void report(ArrayEvent event, String disk) {
      if (isDue(List.of(event.getClass(), disk))) {
        events.accept(event);
      }
    }

    private synchronized boolean isDue(List<Object> kind) {
      long now = ticker.read();
      if (now - lastReported.getOrDefault(kind, now - REPORT_INTERVAL_NANOS)
          < REPORT_INTERVAL_NANOS) {
        return false;
      }
      lastReported.put(kind, now);
      return true;
    }

    synchronized ImmutableMap<String, Long> corruptBlocksByDisk() {
      return ImmutableMap.copyOf(corruptBlocksByDisk);
    }

    synchronized long unresolved() {
      return unresolved;
    }
  }
}
