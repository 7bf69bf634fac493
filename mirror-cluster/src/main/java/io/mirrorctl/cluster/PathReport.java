package io.mirrorctl.cluster;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.message.Bits256;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * One node's report of the members that it can reach and of the clients that it serves. The stored
 * form is described in docs/reference/formats.md.
 *
 * @param slot the node's bitmap slot
 * @param reached the numbers of the members that the node can read and write
 * @param copies the reached members that are in sync
 * @param unusableSlots the slots of the nodes to which the clients cannot fail over
 * @param lostSessions the sessions that must be terminated before the node can leave the array.
 *     They are reported only after the node has been asked to disconnect
 */
record PathReport(
    int slot,
    int clients,
    ImmutableSortedSet<Integer> reached,
    ImmutableSortedSet<Integer> copies,
    ImmutableSortedSet<Integer> unusableSlots,
    ImmutableList<Cut> lostSessions) {
  private static final String KIND = "mirrorctl-paths";
  private static final int VERSION = 1;
  private static final int MAX_SLOT = 0xFFFF;
  private static final int MAX_MEMBER = Bits256.SIZE - 1;

  PathReport withLostSessions(List<Cut> sessions) {
    return new PathReport(
        slot, clients, reached, copies, unusableSlots, ImmutableList.copyOf(sessions));
  }

  static String encode(List<PathReport> reports) {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    for (PathReport report : reports) {
      text.line("slot", report.slot);
      text.line("clients", report.clients);
      report.reached.forEach(number -> text.line("reached", number));
      report.copies.forEach(number -> text.line("copy", number));
      report.unusableSlots.forEach(other -> text.line("unusable", other));
      for (Cut cut : report.lostSessions) {
        LostSession lost = cut.session();
        text.line("session", cut.number(), lost.storage(), lost.device(), lost.number());
      }
    }
    return text.toString();
  }

  /**
   * Parses the stored form.
   *
   * @throws IllegalArgumentException if the text is damaged or has another version
   */
  static List<PathReport> decode(String text) {
    return TextRecordReader.read(
        text,
        KIND,
        VERSION,
        lines -> {
          List<PathReport> reports = new ArrayList<>();
          while (lines.nextKeyIs("slot")) {
            reports.add(read(lines));
          }
          return reports;
        });
  }

  private static PathReport read(TextRecordReader lines) {
    return new PathReport(
        (int) lines.number("slot", 0, MAX_SLOT),
        (int) lines.number("clients", 0, Integer.MAX_VALUE),
        numbers(lines, "reached", MAX_MEMBER),
        numbers(lines, "copy", MAX_MEMBER),
        numbers(lines, "unusable", MAX_SLOT),
        ImmutableList.copyOf(lines.all("session", 4, words -> cut(lines, words))));
  }

  private static ImmutableSortedSet<Integer> numbers(TextRecordReader lines, String key, int max) {
    return ImmutableSortedSet.copyOf(
        lines.all(key, 1, words -> (int) lines.parseNumber(words.getFirst(), 0, max)));
  }

  private static Cut cut(TextRecordReader lines, List<String> words) {
    return new Cut(
        (int) lines.parseNumber(words.get(0), 0, MAX_MEMBER),
        new LostSession(
            UUID.fromString(words.get(1)),
            UUID.fromString(words.get(2)),
            lines.parseNumber(words.get(3), 0, Long.MAX_VALUE)));
  }
}
