package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.ByteProgress;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.cli.output.Tone;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.DiskIoReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanResult;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.targets.TargetStatus;
import java.util.List;
import java.util.Locale;
import java.util.OptionalLong;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** What a node says, as reports. */
final class NodeReports {
  private NodeReports() {}

  /** An array in full. */
  static Report detail(ArrayDetail array) {
    return detail(array, Report.builder().build());
  }

  /**
   * The same.
   *
   * @param more what else is known of it
   */
  static Report detail(ArrayDetail array, Report more) {
    Report.Builder report =
        Report.builder()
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
            .group("bitmap", "", bitmapData(array.bitmap()));
    if (array.logicalBlockBytes() != 0) {
      report.text("Logical block", array.logicalBlockBytes() + " bytes");
    }
    addChecksums(report, array);
    if (array.slots().size() > 1) {
      report.text("Slots", slots(array.slots()));
    }
    array.sync().ifPresent(sync -> report.text("Sync", sync(sync)));
    array.notices().forEach(notice -> report.text("Note", notice));
    addSync(report, array.sync().orElse(null));
    return report
        .data("notices", array.notices())
        .addAll(more)
        .line("")
        .table("members", array.members().stream().map(NodeReports::member).toList())
        .items("slots", array.slots().stream().map(NodeReports::slot).toList())
        .build();
  }

  private static void addChecksums(Report.Builder report, ArrayDetail array) {
    if (array.checksums().isEmpty()) {
      report.data("checksums", null);
      return;
    }
    ArrayDetail.ChecksumState on = array.checksums().get();
    report
        .text("Checksums", checksums(array))
        .group(
            "checksums",
            "",
            Report.builder()
                .data("coveredBytes", on.coveredBytes())
                .data("verifyReads", on.verifyReads())
                .data("unresolvedBlocks", on.unresolvedBlocks())
                .build());
    if (on.unresolvedBlocks() > 0) {
      report.text(
          "Unresolved",
          "%s a block matched on no disk; mirrorctl check %s shows what is left"
              .formatted(
                  on.unresolvedBlocks() == 1 ? "once" : on.unresolvedBlocks() + " times",
                  array.name()));
    }
  }

  /** How far checksums protect an array, in words. */
  static String checksums(ArrayDetail array) {
    return array
        .checksums()
        .map(on ->
            "on, %d %% covered, %s"
                .formatted(100 * on.coveredBytes() / array.sizeBytes(), verified(on.verifyReads())))
        .orElse("off");
  }

  /** A value of {@code verifyReads} in words. */
  static String verified(String reads) {
    return reads.equals("none") ? "reads are not verified" : reads + " reads are verified";
  }

  private static String wrongBlocks(long count) {
    return "%d wrong %s".formatted(count, count == 1 ? "block" : "blocks");
  }

  /** Which node has which slot, as in {@code 0 n1, 1 n2}. */
  private static String slots(List<ArrayDetail.Slot> slots) {
    return slots.stream()
        .map(slot ->
            "%d %s%s"
                .formatted(
                    slot.slot(),
                    slot.node(),
                    slot.state().equals("active") ? "" : " (" + slot.state() + ")"))
        .collect(Collectors.joining(", "));
  }

  private static Long known(OptionalLong number) {
    return number.isPresent() ? number.getAsLong() : null;
  }

  private static Report slot(ArrayDetail.Slot slot) {
    return Report.builder()
        .data("slot", slot.slot())
        .data("node", slot.node())
        .data("state", slot.state())
        .data("dirtyChunks", known(slot.dirtyChunks()))
        .build();
  }

  private static Report bitmapData(ArrayDetail.Bitmap bitmap) {
    return Report.builder()
        .data("kind", bitmap.kind())
        .data("chunkBytes", bitmap.chunkBytes())
        .build();
  }

  private static String size(long bytes) {
    return "%d (%s)".formatted(bytes, ByteSize.text(bytes));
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
                ByteSize.text(array.bitmap().chunkBytes()),
                array.slots().stream()
                    .filter(slot -> slot.dirtyChunks().isPresent())
                    .map(slot ->
                        "%d dirty in slot %d"
                            .formatted(slot.dirtyChunks().getAsLong(), slot.slot()))
                    .collect(Collectors.joining(", ")));
  }

  private static Report member(ArrayDetail.Member member) {
    return Report.builder()
        .field("index", "Role", member.index(), member.index() < 0 ? "-" : "" + member.index())
        .field("state", "State", member.state(), stateOf(member))
        .field("readErrors", "Read errors", member.readErrors())
        .field("path", "Disk", member.path())
        .data("badBytes", member.badBytes())
        .data("wrongBlocks", member.wrongBlocks())
        .data("writeMostly", member.writeMostly())
        .field("cause", "", member.cause().orElse(null))
        .build();
  }

  private static String stateOf(ArrayDetail.Member member) {
    return member.state()
        + (member.badBytes() > 0 ? ", " + ByteSize.text(member.badBytes()) + " bad" : "")
        + (member.wrongBlocks() > 0 ? ", " + wrongBlocks(member.wrongBlocks()) : "")
        + (member.writeMostly() ? ", write-mostly" : "")
        + member.cause().map(cause -> ": " + cause).orElse("");
  }

  /** What is going on, in words. */
  static String sync(SyncState sync) {
    if (sync.node().isPresent()) {
      return sync.action();
    }
    return String.format(Locale.ROOT, "%s %.1f %%, ", sync.action(), sync.percent()) + speed(sync);
  }

  /** How fast it goes, and how long it will. */
  static String speed(SyncState sync) {
    if (sync.node().isPresent()) {
      return "mirrorctl status there says how far it is";
    }
    if (sync.paused()) {
      return "paused";
    }
    String speed = ByteSize.text(sync.bytesPerSecond()) + "/s";
    return sync.etaSeconds() < 0 ? speed : speed + ", " + ByteProgress.timeLeft(sync.etaSeconds());
  }

  /** Says how an array is after a change. */
  static void outcome(Console console, ArrayDetail array) {
    console.print(console.isForPeople() ? sentence(array) : detail(array));
  }

  private static Report sentence(ArrayDetail array) {
    long inSync = array.members().stream().filter(m -> m.state().equals("in-sync")).count();
    Report.Builder report =
        Report.builder()
            .line(
                "%s: %s, %d of %d members in sync"
                    .formatted(array.name(), state(array), inSync, array.raidDisks()));
    array.notices().forEach(notice -> report.line("note: " + notice));
    return report.build();
  }

  /** What a change would do that was not made. */
  static void wouldBe(Console console, String text) {
    console.print(
        Report.builder()
            .data("dryRun", true)
            .data("would", text)
            .line("dry run: %s; nothing was changed".formatted(text))
            .build());
  }

  /** What a node did. */
  static Report outcome(NodeRequest.Outcome outcome) {
    return Report.builder().data("done", outcome.text()).line(outcome.text()).build();
  }

  /**
   * All arrays, a line each, as /proc/mdstat has them.
   *
   * @param diskIo null if the node does not report it
   */
  static Report status(
      Console console,
      List<ArraySummary> arrays,
      List<TargetStatus> targets,
      @Nullable DiskIoReport diskIo) {
    Report.Builder report = Report.builder();
    if (!console.isForPeople()) {
      report.items("arrays", arrays.stream().map(array -> summary(array, targets)).toList());
      return diskIo == null
          ? report.data("diskIo", null).build()
          : report.group("diskIo", "", diskIo(diskIo)).build();
    }
    if (arrays.isEmpty()) {
      report.line("no arrays");
    }
    for (ArraySummary array : arrays) {
      if (array.raidDisks() == 0) {
        report.line(
            "%1$s : %2$s, see mirrorctl detail %1$s".formatted(array.name(), array.state()),
            Tone.BAD);
        continue;
      }
      report.line(
          "%s : %s%s raid1 %s [%d/%d] [%s]%s%s%s%s"
              .formatted(
                  array.name(),
                  array.state(),
                  array.readOnly() ? " (read-only)" : "",
                  ByteSize.text(array.sizeBytes()),
                  array.raidDisks(),
                  array.inSync(),
                  array.map(),
                  array.slots().size() > 1 ? "  slots " + slots(array.slots()) : "",
                  array.sync().map(sync -> "  " + sync(sync)).orElse(""),
                  alias(array),
                  lun(TargetReports.text(array.name(), targets))),
          array.hasAllMembers() ? Tone.PLAIN : array.inSync() > 0 ? Tone.WARNING : Tone.BAD);
      array.namesake().ifPresent(notice -> report.line("  note: " + notice, Tone.WARNING));
    }
    if (diskIo != null && !arrays.isEmpty()) {
      diskIo.notice().ifPresent(notice -> report.line(notice, Tone.WARNING));
    }
    return report.build();
  }

  private static Report diskIo(DiskIoReport diskIo) {
    return Report.builder()
        .data("by", diskIo.by())
        .data("reason", diskIo.reason().orElse(null))
        .build();
  }

  private static String lun(String text) {
    return text.isEmpty() ? "" : "  " + text;
  }

  /** What the superblocks call it, if that is something else. */
  private static String alias(ArraySummary array) {
    String called = array.setName().map(full -> full.substring(full.indexOf(':') + 1)).orElse("");
    return called.isEmpty() || called.equals(array.name())
        ? ""
        : "  (%s in its superblocks)".formatted(called);
  }

  /** What a scan came to. */
  static Report scan(ScanResult result) {
    Report.Builder report =
        Report.builder()
            .data("disks", result.disks())
            .items("arrays", result.arrays().stream().map(NodeReports::scanned).toList())
            .data("unreadable", result.unreadable());
    if (result.arrays().isEmpty()) {
      report.line("no arrays on the %d disks that were looked at".formatted(result.disks()));
    }
    return report.build();
  }

  private static Report scanned(ScanResult.Entry array) {
    String text =
        switch (array.outcome()) {
          case ASSEMBLED -> "assembled";
          case RUNNING -> "in use already";
          case FAILED -> "left out: " + array.reason().orElse("");
          case FOREIGN -> "not for this node: " + array.reason().orElse("");
        };
    return Report.builder()
        .data("name", array.name())
        .data("uuid", array.uuid().orElse(null))
        .data("outcome", array.outcome().name().toLowerCase(Locale.ROOT))
        .data("reason", array.reason().orElse(null))
        .line("%s: %s".formatted(array.name(), text))
        .build();
  }

  private static Report summary(ArraySummary array, List<TargetStatus> targets) {
    Report.Builder report =
        Report.builder()
            .data("name", array.name())
            .data("setName", array.setName().orElse(null))
            .data("state", array.state())
            .data("readOnly", array.readOnly())
            .data("sizeBytes", array.sizeBytes())
            .data("raidDisks", array.raidDisks())
            .data("inSync", array.inSync())
            .data("map", array.map())
            .items("slots", array.slots().stream().map(NodeReports::slot).toList());
    addSync(report, array.sync().orElse(null));
    array.namesake().ifPresent(notice -> report.data("namesake", notice));
    return report.addAll(TargetReports.lun(array.name(), targets)).build();
  }

  private static void addSync(Report.Builder report, SyncState sync) {
    if (sync == null) {
      report.data("sync", null);
    } else {
      report.group("sync", "", syncData(sync));
    }
  }

  private static Report syncData(SyncState sync) {
    boolean here = sync.node().isEmpty();
    return Report.builder()
        .data("action", sync.work())
        .data("node", sync.node().orElse(null))
        .data("percent", here ? sync.percent() : null)
        .data("bytesPerSecond", here ? sync.bytesPerSecond() : null)
        .data("etaSeconds", sync.etaSeconds() < 0 ? null : sync.etaSeconds())
        .data("paused", sync.paused())
        .data("mismatchBytes", here ? sync.mismatchBytes() : null)
        .build();
  }
}
