package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.integrity.BlockOverwriter.Choice;
import io.mirrorctl.core.array.internal.integrity.BlockOverwriter.Copies;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Makes the blocks that have damaged sectors readable again, after the operator has accepted their
 * data. A block with a copy that matches a valid checksum is only repaired, because a listed range
 * can include intact blocks. Any other block is listed as uncertain before it is written, and
 * leaves the damaged list last, so a crash never leaves it unlisted.
 *
 * <p>Threading: as for {@link BlockOverwriter}.
 */
public record DamageSalvager(
    MemberSetManager members,
    MemberIoQuiesceGate gate,
    ReadBalancingStrategy policy,
    ArrayChecksumManager checksums,
    BlockOverwriter overwriter) {
  private static final int BLOCK_SECTORS = BLOCK_BYTES / SectorRange.SECTOR_BYTES;

  /**
   * Returns the first run of blocks with damaged sectors at or after a sector. Callers must salvage
   * in this order: removing the middle of a range splits it, which a full list has no room for.
   */
  public Optional<SectorRange> next(long from) {
    return damagedBlocks(new SectorRange(from, Long.MAX_VALUE)).ranges().stream().findFirst();
  }

  private BadBlockLog damagedBlocks(SectorRange range) {
    return checksums
        .damage()
        .findings()
        .damaged()
        .alignedTo(BLOCK_SECTORS)
        .intersection(BadBlockLog.of(range));
  }

  /** Refuses to salvage while a member that might hold the correct data is not in sync. */
  public void checkNoMemberMissing() throws IOException {
    members.awaitFailuresRecorded();
    if (members.current().isDegraded() && next(0).isPresent()) {
      throw ArrayException.refused(
              "a member is missing or being rebuilt, and may hold the correct data of the damaged sectors; bring it back and wait for its rebuild. If it will not return, add --force, which gives up its copy of these sectors")
          .offering(ArrayException.Option.FORCE);
    }
  }

  /**
   * Salvages the listed blocks in a range of whole blocks, which is at most one read unit long.
   * Blocks that no member can read stay listed.
   *
   * @param disk the disk whose copies are kept, in place of those of the majority or the reader
   * @param force whether to proceed while a member is missing
   * @return the number of sectors that became uncertain
   */
  public long salvage(SectorRange range, Optional<String> disk, boolean force) throws IOException {
    checksums.damage().refresh(); // Another node may have overwritten the sectors.
    long accepted = 0;
    for (SectorRange part : members.current().splitAtBadBlocks(damagedBlocks(range))) {
      accepted += salvagePart(part, disk, force);
    }
    checksums.damage().save();
    return accepted;
  }

  private long salvagePart(SectorRange part, Optional<String> disk, boolean force)
      throws IOException {
    var copies = new Copies(part, new LinkedHashMap<>());
    if (!read(copies) && part.length() > BLOCK_SECTORS) {
      long accepted = 0;
      for (SectorRange block : copies.blocks()) {
        accepted += salvagePart(block, disk, force);
      }
      return accepted;
    }
    if (!force) {
      checkNoMemberMissing();
    }
    return copies.images().isEmpty() ? 0 : rewrite(copies, disk);
  }

  /**
   * Adds the copy of each in-sync member, and returns false if one is unreadable. The usual reader
   * would fail instead, because it finds no intact copy with which to replace the unreadable one.
   */
  private boolean read(Copies copies) throws IOException {
    long offset = copies.range().startBytes();
    int length = (int) copies.range().lengthBytes();
    boolean isComplete = true;
    gate.enter();
    try {
      for (MirrorLeg leg : members.readable()) {
        if (leg.member().canRead(offset, length)) {
          ByteBuffer data = ByteBuffer.allocate(length);
          Optional<ParallelMemberIo.Failure> failure =
              ParallelMemberIo.attempt(leg, _ -> leg.member().read(offset, data.duplicate()));
          if (failure.isEmpty()) {
            copies.images().put(leg, data);
          } else if (DeviceException.kindOf(failure.get().cause()) == IoFailure.MEDIUM) {
            isComplete = false;
          } else {
            throw failure.get().cause();
          }
        }
      }
    } finally {
      gate.exit();
    }
    return isComplete;
  }

  private long rewrite(Copies copies, Optional<String> disk) throws IOException {
    Optional<ChecksumSubsystem> subsystem = checksums.subsystem();
    if (subsystem.isEmpty()) {
      return 0;
    }
    BlockChecksums values = subsystem.get().lookup().authoritative(copies.range(), true);
    Optional<MirrorLeg> named =
        copies.images().keySet().stream()
            .filter(leg -> disk.equals(Optional.of(leg.member().disk())))
            .findFirst();
    MirrorLeg reader = reader(copies);
    List<Choice> proven = new ArrayList<>();
    List<Choice> unproven = new ArrayList<>();
    for (SectorRange block : copies.blocks()) {
      Map<MirrorLeg, ByteBuffer> candidates = copies.of(block);
      Optional<MirrorLeg> matching =
          RepairSourceSelector.findMatching(
              candidates, values.get(block.startBytes() / BLOCK_BYTES));
      if (matching.isEmpty()) {
        MirrorLeg source =
            named.orElseGet(() ->
                RepairSourceSelector.chooseUnverified(
                    candidates, reader, BlockChecksums.NONE, false));
        Choice.of(block, candidates, source).addTo(unproven);
      } else if (!isOnAllMembers(candidates)) {
        Choice.of(block, candidates, matching.get()).addTo(proven);
      }
    }
    BadBlockLog accepted = BadBlockLog.of(unproven.stream().map(Choice::sectors).toList());
    checksums.damage().uncertain(accepted);
    for (Choice choice : unproven) {

      overwriter.write(copies, choice);
    }
    for (Choice choice : proven) {
      overwriter.writeProven(copies, choice, members.readable());
    }
    BadBlockLog all = BadBlockLog.of(copies.range());
    checksums.damage().compared(all, all, BadBlockLog.EMPTY, BadBlockLog.EMPTY);
    return accepted.sectors();
  }

  private boolean isOnAllMembers(Map<MirrorLeg, ByteBuffer> copies) {
    return copies.size() == members.current().inSync().size()
        && copies.values().stream().distinct().count() == 1;
  }

  private MirrorLeg reader(Copies copies) {
    SectorRange range = copies.range();
    return policy
        .choose(
            members.current(),
            range.startBytes() / ReadBalancingStrategy.UNIT_BYTES,
            !overwriter.bitmap().isAnyNeeded(range),
            copies.images()::containsKey)
        .orElse(copies.images().keySet().iterator().next());
  }
}
