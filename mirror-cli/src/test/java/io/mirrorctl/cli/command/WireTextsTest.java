package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Checkout;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.node.answer.ReportedState;
import io.mirrorctl.node.daemon.EventWireTexts;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Pins the texts that released programs send, parse or store, and checks that the product branches
 * on no other message of its own. Never change a text here: add a value beside it instead.
 */
class WireTextsTest {
  private record WireText(String type, String field, String text) {}

  private static final List<WireText> PINNED =
      List.of(
          new WireText(
              "nbd.ExclusiveClientAttachLock",
              "PERMANENT_REFUSAL",
              "detach it with --force, and attach it again"),
          new WireText("cluster.DiskPathFailureCheck", "REACHABLE_REASON", "reached"),
          new WireText("cluster.LostConnectionHandler", "TERMINATED_REPLY", "cut"),
          new WireText("dlm.message.ClusterMessage$NewDisk", "NOT_FOUND", "not found"),
          new WireText("dlm.message.ClusterMessage$BitmapResize", "TOO_SMALL", "too small: "),
          new WireText(
              "cluster.ChecksumMessages", "UNRECOGNIZED_REASON", "this lockspace is an array's"),
          new WireText("cluster.ChecksumMessages", "UNKNOWN_MESSAGE_PREFIX", "unknown message"),
          new WireText(
              "node.daemon.control.ControlConnection",
              "UNKNOWN_REQUEST_PREFIX",
              "this is no request that a node of this release knows"),
          new WireText("node.cluster.ClusterEvent", "LEFT", "left"),
          new WireText("node.daemon.EventWireTexts", "MEMBER_FAILED_PREFIX", "failed: "),
          new WireText(
              "core.array.MemberState$Faulty",
              "ANNOUNCED_SHUTDOWN",
              "its disk server announced a shutdown"),
          new WireText("node.daemon.BlockedOperation", "COMMAND_PREFIX", "the command "),
          new WireText("dlm.zookeeper.FaultReportingServer", "FAULT_PREFIX", "Storage fault: "),
          new WireText("node.daemon.SyncState", "BY", " by "),
          new WireText("core.block.DeviceException", "UNPLUGGED", " was removed from this host"),
          new WireText(
              "core.array.internal.management.ReAddAttempt",
              "CHANGED_ELSEWHERE",
              "the disk has been used elsewhere or restored from a copy since its failure was recorded"),
          new WireText(
              "core.array.internal.management.ReAddAttempt",
              "NOT_COVERED_BY_BITMAP",
              "the bitmap does not cover the writes that the disk has missed, so the disk may be a backup or a snapshot"),
          new WireText(
              "attach.worker.ArrayUuidVerifier",
              "UUID_TEXT",
              "UUID ([0-9a-f]{8}(:[0-9a-f]{8}){3})"),
          new WireText("nbd.server.NbdExports", "FENCED_DISK", "disk "),
          new WireText("cli.upgrade.ServerCheck", "OPT_OUT_OPTION", "--insecure "),
          new WireText("cli.upgrade.ServerCheck", "NOT_UTF_8", "is not UTF-8 text"),
          new WireText("attach.AttachmentProcessLauncher", "ERROR_PREFIX", "mirrorctl: "),
          new WireText("attach.BlockDeviceAttachment", "WAITING_MESSAGE", "waits for a node"));

  /** The files that interpret the messages of the JDK or of ZooKeeper. */
  private static final Set<String> FOREIGN_MESSAGES =
      Set.of(
          "EnsembleDiagnosis.java",
          "HandshakeOptionChannel.java",
          "InterlinkTls.java",
          "SingleLineLogLayout.java");

  /**
   * Matches a comparison of something that is named like a message with a literal or constant. A
   * test for a final period only formats the message.
   */
  private static final Pattern COMPARISON =
      Pattern.compile(
          "(?:[mM]essage|[rR]eason|[nN]otice|cause|refusal|advice|description|trouble|who"
              + "|lastError)(?:\\(\\))?\\)?\\s*"
              + "\\.(?:contains|startsWith|endsWith|equals|indexOf|matches|split)"
              + "\\(\\s*(?:(\"(?!\\.\")[^\"]*\")|(?:\\w+\\.)*([A-Z][A-Z_]+)\\b)");

  @Test
  void theReleasedTextsAreUnchanged() throws ReflectiveOperationException {
    for (WireText pinned : PINNED) {
      Field field = Class.forName("io.mirrorctl." + pinned.type()).getDeclaredField(pinned.field());
      field.setAccessible(true);
      assertThat(field.get(null)).as(pinned.field()).hasToString(pinned.text());
    }
  }

  @Tag("slow")
  @Test
  void theProductBranchesOnlyOnPinnedTexts() throws IOException {
    List<String> found = new ArrayList<>();
    for (Path sources : Checkout.inEachModule("src/main/java")) {
      try (Stream<Path> files = Files.walk(sources)) {
        for (Path file : files.filter(Files::isRegularFile).toList()) {
          String name = file.getFileName().toString();
          if (!FOREIGN_MESSAGES.contains(name)) {
            unpinnedComparisons(Files.readString(file))
                .forEach(one -> found.add(name + ": " + one));
          }
        }
      }
    }
    assertThat(found).as("comparisons that need a code instead of a text").isEmpty();
  }

  @Test
  void theSearchFindsABranchOnWording() {
    assertThat(unpinnedComparisons("e.getMessage().contains(\";\")")).hasSize(1);
    assertThat(unpinnedComparisons("reason\n.startsWith(Texts.LEFT_OUT)")).hasSize(1);
    assertThat(unpinnedComparisons("one.reason().equals(NewDisk.NOT_FOUND)")).isEmpty();
  }

  private static List<String> unpinnedComparisons(String source) {
    return COMPARISON
        .matcher(source)
        .results()
        .filter(match -> PINNED.stream().noneMatch(pinned -> pinned.field().equals(match.group(2))))
        .map(match -> match.group())
        .toList();
  }

  @Test
  void theEventsOfEarlierReleasesKeepTheirSeverity() {
    assertThat(MemberState.Faulty.REPLACED.cause()).isEqualTo("replaced");
    assertThat(
            List.of(
                event("member-failed", "failed: replaced"),
                event("member-failed", "failed: its disk server announced a shutdown"),
                event(
                    "member-failed",
                    "failed: no answer for 5 s; its disk server announced a shutdown"),
                event("node-down", "left")))
        .extracting(NodeEvent::severity)
        .containsOnly(Severity.INFO);
    assertThat(
            List.of(
                event("member-failed", "failed: it was not replaced"),
                event("node-down", "died or was ejected")))
        .extracting(NodeEvent::severity)
        .doesNotContain(Severity.INFO);
  }

  @Test
  void theEventsOfAProblemBeginWithItsCode() {
    var problem =
        new Problem(
            "array-degraded",
            Severity.WARNING,
            "m",
            "m",
            List.of(),
            Instant.EPOCH,
            "It is degraded.",
            "Add a disk.",
            Optional.empty());
    for (NodeEvent event :
        List.of(
            NodeEventFactory.problem(Instant.EPOCH, problem),
            NodeEventFactory.problemResolved(Instant.EPOCH, problem))) {
      assertThat(event.message()).startsWith("[array-degraded] ");
      assertThat(EventWireTexts.problemCode(event)).contains("array-degraded");
    }
    assertThat(EventWireTexts.problemCode(event("node-down", "left [x]"))).isEmpty();
  }

  @Test
  void theStoredCauseOfAViewNamesIncarnationsAsReleased() {
    assertThat(new Incarnation(2, 7)).hasToString("node 2 (incarnation 7)");
    assertThat(Incarnation.named("node 2 (incarnation 7) left", node -> "n" + node))
        .isEqualTo("node n2 left");
  }

  @Test
  void theStatesKeepTheirJsonValues() {
    assertThat(words(ReportedState.OfArray.values()))
        .isEqualTo(
            "clean active resyncing degraded recovering failed halted path-lost waiting incomplete demoted");
    assertThat(words(ReportedState.OfSlot.values())).isEqualTo("active needs-takeover");
    assertThat(words(ReportedState.OfSync.values()))
        .isEqualTo("resync recovery check repair checksums");
    assertThat(words(ReportedState.OfLun.values())).isEqualTo("ready waiting lost foreign");
    assertThat(words(ReportedState.OfPeer.values())).isEqualTo("up down");
    assertThat(words(ReportedState.OfMember.values()))
        .isEqualTo("in-sync recovering replacing spare faulty");
    assertThat(
            Stream.of(
                    new MemberState.InSync(),
                    new MemberState.Recovering(0, false, false),
                    new MemberState.Recovering(0, false, true),
                    new MemberState.Spare(),
                    MemberState.Faulty.REPLACED)
                .map(MemberState::word))
        .containsExactly("in-sync", "recovering", "replacing", "spare", "faulty");
  }

  private static String words(ReportedState[] states) {
    return String.join(" ", Arrays.stream(states).map(ReportedState::word).toList());
  }

  private static NodeEvent event(String kind, String message) {
    return new NodeEvent(
        "", "m", kind, Optional.empty(), Optional.empty(), Optional.empty(), message);
  }
}
