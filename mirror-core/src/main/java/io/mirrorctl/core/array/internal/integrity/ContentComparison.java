package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.LongStream;

/**
 * Finds the blocks that must be written to give an array a certain content. It reads every in-sync
 * member, because an ordinary read could meet the only member that already has that content. It
 * takes no locks and repairs nothing, so no client may write meanwhile.
 *
 * <p>Threading: any thread that has not entered the {@code MemberIoQuiesceGate}.
 */
public record ContentComparison(CommonHoles holes, Executor io) {
  private static final int ZERO_CHECKSUM = BlockChecksums.ofZeroes(sectorsOf(0, 0)).get(0);

  /** Returns the parts of a range that are holes on all in-sync members, and are not damaged. */
  public BadBlockLog intactHoles(SectorRange range) throws IOException {
    List<MirrorLeg> legs = holes.members().readable();
    BadBlockLog intact =
        BadBlockLog.of(
            holes.find(range).stream()
                .filter(hole ->
                    legs.stream()
                        .allMatch(
                            leg -> leg.member().canRead(hole.startBytes(), hole.lengthBytes())))
                .toList());
    for (BadBlockLog listed : holes.checksums().damage().findings().lists()) {
      intact = intact.without(listed);
    }
    return intact.without(wrongChecksums(intact, ContentComparison::nonZeroBlocks));
  }

  private static List<Long> nonZeroBlocks(BlockChecksums values) {
    return LongStream.range(values.firstBlock(), values.endBlock())
        .filter(
            block -> values.get(block) != BlockChecksums.NONE && values.get(block) != ZERO_CHECKSUM)
        .boxed()
        .toList();
  }

  /**
   * Returns those of the sectors with the wanted bytes whose checksums describe other data. All
   * members have dropped a write there, and the block would be damaged in every later snapshot.
   */
  private BadBlockLog wrongChecksums(BadBlockLog equal, Function<BlockChecksums, List<Long>> test)
      throws IOException {
    Optional<ChecksumSubsystem> subsystem = holes.checksums().subsystem();
    return subsystem.isEmpty() || equal.isEmpty()
        ? BadBlockLog.EMPTY
        : subsystem.get().lookup().findWrong(equal, test);
  }

  private static SectorRange sectorsOf(long offset, int block) {
    return SectorRange.coveringBytes(offset + (long) block * BLOCK_BYTES, BLOCK_BYTES);
  }

  /**
   * Returns the numbers, within a buffer of whole blocks, of the blocks that some member lacks or
   * that their checksum or the damage record shows as damaged. If a member cannot be read, all
   * blocks count.
   */
  public BitSet differingBlocks(long offset, ByteBuffer wanted) throws IOException {
    int blocks = wanted.remaining() / BLOCK_BYTES;
    Map<MirrorLeg, BitSet> byMember = new ConcurrentHashMap<>();
    var differing = new BitSet();
    holes.gate().enter();
    try {
      List<MirrorLeg> legs = holes.members().readable();
      if (legs.isEmpty()
          || !legs.stream().allMatch(leg -> leg.member().canRead(offset, wanted.remaining()))
          || !ParallelMemberIo.run(
                  legs, leg -> byMember.put(leg, compare(leg, offset, wanted.slice())), io)
              .isEmpty()) {
        differing.set(0, blocks);
      }
    } finally {
      holes.gate().exit();
    }
    byMember.values().forEach(differing::or);
    List<SectorRange> equal =
        IntStream.range(0, blocks)
            .filter(block -> !differing.get(block))
            .mapToObj(block -> sectorsOf(offset, block))
            .toList();
    BadBlockLog wrong =
        wrongChecksums(BadBlockLog.of(equal), values -> values.mismatches(offset, wanted));
    for (int block = 0; block < blocks; block++) {
      SectorRange sectors = sectorsOf(offset, block);
      if (holes.checksums().damage().isListed(sectors) || wrong.overlaps(sectors)) {
        differing.set(block);
      }
    }
    return differing;
  }

  private static BitSet compare(MirrorLeg leg, long offset, ByteBuffer wanted) throws IOException {
    ByteBuffer actual = AlignedBuffers.shared().acquire(wanted.remaining());
    try {
      leg.member().read(offset, actual.duplicate());
      var differing = new BitSet();
      for (int at = 0; at < wanted.remaining(); at += BLOCK_BYTES) {
        differing.set(
            at / BLOCK_BYTES, !actual.slice(at, BLOCK_BYTES).equals(wanted.slice(at, BLOCK_BYTES)));
      }
      return differing;
    } finally {
      AlignedBuffers.shared().release(actual);
    }
  }
}
