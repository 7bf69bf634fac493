package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.SyncProgressDisplay;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.answer.ReportedState.OfSlot;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.SyncState;
import java.util.List;
import java.util.Locale;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** Builds the reports that describe the state of a node's array. */
final class ArrayStatusFormatter {
  private ArrayStatusFormatter() {}

  /**
   * Returns the full report for an array.
   *
   * @param extra additional information about the array
   */
  static CommandOutputReport detail(ArrayDetail array, CommandOutputReport extra) {
    return detail(array, extra, ShortDiskNames.NONE);
  }

  /** Returns the full report for an array, whose text shows the short names of the disks. */
  static CommandOutputReport detail(
      ArrayDetail array, CommandOutputReport extra, ShortDiskNames names) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .field("name", "Array", array.name())
            .field("setName", "Name in superblocks", array.setName())
            .field("uuid", "UUID", array.uuid())
            .field("level", "Level", array.level())
            .field("sizeBytes", "Size", array.sizeBytes(), size(array.sizeBytes()))
            .field("state", "State", array.state(), state(array))
            .data("readOnly", array.readOnly())
            .field("events", "Events", array.events())
            .field("raidDisks", "Members wanted", array.raidDisks())
            .data("logicalBlockBytes", array.logicalBlockBytes())
            .text("Bitmap", bitmap(array))
            .group("bitmap", bitmapData(array.bitmap()));
    if (array.logicalBlockBytes() != 0) {
      report.text("Logical block", array.logicalBlockBytes() + " bytes");
    }
    addChecksums(report, array);
    if (array.slots().size() > 1) {
      report.text("Slots", slots(array.slots()));
    }
    array.sync().ifPresent(sync -> report.text("Sync", sync(sync)));
    array.notices().forEach(notice -> report.text("Note", names.shorten(notice)));
    return report
        .group("sync", array.sync().map(ArrayStatusFormatter::syncData))
        .data("notices", array.notices())
        .addAll(extra)
        .line("")
        .table("members", array.members().stream().map(member -> member(member, names)).toList())
        .items("slots", array.slots().stream().map(ArrayStatusFormatter::slot).toList())
        .build();
  }

  private static void addChecksums(CommandOutputReport.Builder report, ArrayDetail array) {
    if (array.checksums().isEmpty()) {
      report.data("checksums", null);
      return;
    }
    ArrayDetail.ChecksumState checksumState = array.checksums().get();
    report
        .text("Checksums", checksums(array))
        .group(
            "checksums",
            CommandOutputReport.builder()
                .data("coveredBytes", checksumState.coveredBytes())
                .data("verifyReads", checksumState.verifyReads())
                .data("unresolvedBlocks", checksumState.unresolvedBlocks())
                .build());
    if (checksumState.unresolvedBlocks() > 0) {
      report.text(
          "Unresolved",
          "a block with no correct copy was found %s; mirrorctl check %s lists the remaining damage"
              .formatted(
                  checksumState.unresolvedBlocks() == 1
                      ? "once"
                      : checksumState.unresolvedBlocks() + " times",
                  array.name()));
    }
  }

  /** Returns a human-readable description of how much of an array is covered by checksums. */
  static String checksums(ArrayDetail array) {
    return array
        .checksums()
        .map(checksumState ->
            "on, %d %% covered".formatted(100 * checksumState.coveredBytes() / array.sizeBytes()))
        .orElse("off");
  }

  private static String wrongBlocks(long count) {
    return "%d wrong %s".formatted(count, count == 1 ? "block" : "blocks");
  }

  /** Returns a list of the bitmap slots and their nodes, such as {@code 0 n1, 1 n2}. */
  static String slots(List<ArrayDetail.Slot> slots) {
    return slots.stream()
        .map(slot ->
            "%d %s%s"
                .formatted(
                    slot.slot(),
                    slot.node(),
                    OfSlot.ACTIVE.matches(slot.state()) ? "" : " (" + slot.state() + ")"))
        .collect(Collectors.joining(", "));
  }

  static CommandOutputReport slot(ArrayDetail.Slot slot) {
    return CommandOutputReport.builder()
        .data("slot", slot.slot())
        .data("node", slot.node())
        .data("state", slot.state())
        .data("dirtyChunks", slot.dirtyChunks())
        .build();
  }

  private static CommandOutputReport bitmapData(ArrayDetail.Bitmap bitmap) {
    return CommandOutputReport.builder()
        .data("kind", bitmap.kind())
        .data("chunkBytes", bitmap.chunkBytes())
        .build();
  }

  private static String size(long bytes) {
    return "%d (%s)".formatted(bytes, ByteSize.format(bytes));
  }

  private static String state(ArrayDetail array) {
    return array.readOnly() ? array.state() + ", read-only" : array.state();
  }

  private static String bitmap(ArrayDetail array) {
    return array.bitmap().kind().equals("none")
        ? "none"
        : "%s, chunks of %s, %s"
            .formatted(
                array.bitmap().kind(),
                ByteSize.format(array.bitmap().chunkBytes()),
                array.slots().stream()
                    .filter(slot -> slot.dirtyChunks().isPresent())
                    .map(slot ->
                        "%d dirty in slot %d"
                            .formatted(slot.dirtyChunks().getAsLong(), slot.slot()))
                    .collect(Collectors.joining(", ")));
  }

  private static CommandOutputReport member(ArrayDetail.Member member, ShortDiskNames names) {
    String disk =
        names
            .find(member.path())
            .map(name -> "%s (%s)".formatted(name, member.path()))
            .orElse(member.path());
    return CommandOutputReport.builder()
        .field("index", "Role", member.index(), member.index() < 0 ? "-" : "" + member.index())
        .field("state", "State", member.state(), names.shorten(stateOf(member)))
        .field("readErrors", "Read errors", member.readErrors())
        .field("path", "Disk", member.path(), disk)
        .data("badBytes", member.badBytes())
        .data("wrongBlocks", member.wrongBlocks())
        .data("writeMostly", member.writeMostly())
        .field("cause", "", member.cause())
        .build();
  }

  private static String stateOf(ArrayDetail.Member member) {
    return member.state()
        + (member.badBytes() > 0 ? ", " + ByteSize.format(member.badBytes()) + " bad" : "")
        + (member.wrongBlocks() > 0 ? ", " + wrongBlocks(member.wrongBlocks()) : "")
        + (member.writeMostly() ? ", write-mostly" : "")
        + member.cause().map(cause -> ": " + cause).orElse("");
  }

  /** Returns a human-readable description of the sync activity. */
  static String sync(SyncState sync) {
    if (!sync.hasProgress()) {
      return sync.description();
    }
    String action = sync.description() + (sync.node().isPresent() ? "," : "");
    return String.format(Locale.ROOT, "%s %.1f %%, ", action, sync.percent())
        + SyncProgressDisplay.speed(sync);
  }

  /**
   * Prints the state of an array after a change.
   *
   * @param describeChange returns a human-readable description of the change; null if the array's
   *     state already shows the change
   */
  static ExitCode printOutcome(
      Console console, ArrayDetail array, @Nullable Function<ArrayDetail, String> describeChange) {
    return printOutcome(
        console,
        array,
        describeChange,
        UnaryOperator.identity(),
        CommandOutputReport.builder().build());
  }

  /**
   * Prints the outcome of a change.
   *
   * @param shorten replaces the paths in text for people with short names
   * @param extra what the command reports besides the state of the array
   */
  static ExitCode printOutcome(
      Console console,
      ArrayDetail array,
      @Nullable Function<ArrayDetail, String> describeChange,
      UnaryOperator<String> shorten,
      CommandOutputReport extra) {
    if (describeChange != null && console.isHumanReadable()) {
      console.print(
          CommandOutputReport.builder().line(shorten.apply(describeChange.apply(array))).build());
    }
    console.print(
        console.isHumanReadable()
            ? CommandOutputReport.builder().addAll(summary(array, shorten)).addAll(extra).build()
            : detail(array, extra));
    return ExitCode.DONE;
  }

  private static CommandOutputReport summary(ArrayDetail array, UnaryOperator<String> shorten) {
    long inSync = array.members().stream().filter(m -> OfMember.IN_SYNC.matches(m.state())).count();
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .line(
                "%s: %s, %d of %d members in sync"
                    .formatted(array.name(), state(array), inSync, array.raidDisks()));
    array.notices().forEach(notice -> report.line("note: " + shorten.apply(notice)));
    return report.build();
  }

  static CommandOutputReport syncData(SyncState sync) {

    return CommandOutputReport.builder()
        .data("action", sync.work())
        .data("node", sync.node())
        .data("percent", sync.percent())
        .data("bytesPerSecond", sync.bytesPerSecond())
        .data("etaSeconds", sync.etaSeconds() < 0 ? null : sync.etaSeconds())
        .data("paused", sync.paused())
        .data("mismatchBytes", sync.mismatchBytes())
        .build();
  }
}
