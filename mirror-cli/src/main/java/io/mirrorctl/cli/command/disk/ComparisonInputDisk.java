package io.mirrorctl.cli.command.disk;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.List;

/** A disk whose data can be compared with that of the other members of its array. */
record ComparisonInputDisk(BlockDevice device, MemberMetadata metadata, Superblock superblock) {

  /** Reads the superblock, and rejects a disk that has no current array data. */
  static ComparisonInputDisk read(BlockDevice device) throws IOException {
    MemberMetadata metadata = MemberMetadata.read(device);
    String name = device.name();
    Superblock superblock =
        switch (metadata.superblock()) {
          case SuperblockReadResult.Valid valid -> valid.superblock();
          case SuperblockReadResult.Absent absent ->
              throw failed("%s: not a member of an array: %s", name, absent.reason());
          case SuperblockReadResult.Corrupt corrupt ->
              throw failed("%s: %s; omit this disk", name, corrupt);
          case SuperblockReadResult.Unsupported unsupported ->
              throw failed("%s: cannot be compared: %s", name, unsupported.reason());
        };
    if (!superblock.isActive()) {
      throw failed(
          "%s: a spare or faulty disk has no current data to compare; omit this disk", name);
    }
    return new ComparisonInputDisk(device, metadata, superblock);
  }

  /** Rejects members that belong to different arrays. */
  static void checkSameArray(List<ComparisonInputDisk> members) throws CommandException {
    ComparisonInputDisk first = members.getFirst();
    for (ComparisonInputDisk member : members) {
      if (!member.superblock.setUuid().equals(first.superblock.setUuid())) {
        throw failed(
            "%s is a member of array %s, but %s belongs to array %s; specify members of the"
                + " same array",
            first.device.name(), first.arrayText(), member.device.name(), member.arrayText());
      }
    }
  }

  private String arrayText() {
    return "%s \"%s\"".formatted(MdUuid.format(superblock.setUuid()), superblock.setName());
  }

  @FormatMethod
  private static CommandException failed(@FormatString String text, Object... arguments) {
    return new CommandException(ExitCode.FAILED, text.formatted(arguments));
  }

  MemberDataReader data() {
    BadBlockLog log =
        metadata.badBlockLog() instanceof BadBlockLogReadResult.Valid valid
            ? valid.log()
            : BadBlockLog.EMPTY;
    return new MemberDataReader(device, superblock.dataOffset(), log);
  }

  boolean isRecovering() {
    return superblock.has(SuperblockFeature.RECOVERY_OFFSET);
  }

  /**
   * Adds to {@code dirty} the array sectors that are marked dirty in any slot of this member's
   * bitmap.
   */
  void addDirtySectors(RangeSet<Long> dirty) throws IOException {
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      if (metadata.bitmapHeaders().get(slot) instanceof BitmapHeaderReadResult.Valid) {
        BitmapSlotImage bits = metadata.readSlot(device, slot);
        for (BitmapSlotImage.ChunkRange run : bits.dirtyRanges()) {
          SectorRange from = bits.geometry().chunkRange(run.first());
          SectorRange to = bits.geometry().chunkRange(run.last());
          dirty.add(Range.closedOpen(from.start(), to.end()));
        }
      }
    }
  }
}
