package io.mirrorctl.dlm.member;

import static io.mirrorctl.dlm.member.MembershipRecordFormat.formatIncarnation;
import static io.mirrorctl.dlm.member.MembershipRecordFormat.parseIncarnation;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
import io.mirrorctl.dlm.member.ClusterView.UnreachableReport;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/** Encodes and decodes the stored form of a {@link ClusterView}. See docs/reference/formats.md. */
final class ClusterViewCodec {
  static final int VERSION = 1;
  private static final String KIND = "mirrorctl-view";
  private static final String NONE = "-";

  private ClusterViewCodec() {}

  static Bytes encode(ClusterView view) {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("epoch", view.epoch());
    text.line("stage", view.stage().name());
    text.line("reached", view.furthestStage().name());
    text.line("next-incarnation", view.nextIncarnation());
    text.line("arbitrate", view.arbitrate() ? "yes" : "no");
    text.line("winner", view.winner().map(MembershipRecordFormat::formatIncarnation).orElse(NONE));
    text.line("owner", view.owner().map(MembershipRecordFormat::formatIncarnation).orElse(NONE));
    text.line("cause", view.cause());
    for (MembershipViewEntry member : view.members()) {
      text.line(
          "member",
          formatIncarnation(member.id()),
          member.state().name(),
          member.session(),
          member.timeoutMillis(),
          member.completedStage().map(Stage::name).orElse(NONE),
          member.vote().name(),
          member.fenceConfirmed() ? "vouched" : NONE);
    }
    view.events()
        .forEach(item ->
            text.line("news", item.epoch(), item.kind().name(), formatIncarnation(item.id())));
    view.unreachableReports()
        .forEach(one ->
            text.line(
                "accuses", formatIncarnation(one.reporter()), formatIncarnation(one.target())));
    return Bytes.utf8(text.toString());
  }

  static ClusterView decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, ClusterViewCodec::view);
  }

  private static ClusterView view(TextRecordReader lines) {
    long epoch = lines.number("epoch", 0, Long.MAX_VALUE - 1);
    Stage stage = lines.parseEnum(lines.value("stage"), Stage.class);
    Stage reached = lines.parseEnum(lines.value("reached"), Stage.class);
    long nextIncarnation = lines.number("next-incarnation", 1, Long.MAX_VALUE - 1);
    boolean arbitrate = lines.parseFlag(lines.value("arbitrate"), "yes", "no");
    Optional<Incarnation> winner =
        optionalField(lines.value("winner")).map(id -> parseIncarnation(lines, id));
    Optional<Incarnation> owner =
        optionalField(lines.value("owner")).map(id -> parseIncarnation(lines, id));
    String cause = lines.value("cause");
    List<MembershipViewEntry> members = lines.all("member", 7, words -> member(lines, words));
    List<MemberEvent> events = lines.all("news", 3, words -> event(lines, words, epoch));
    List<UnreachableReport> reports =
        lines.all("accuses", 2, words -> unreachableReport(lines, words));
    checkMembers(members, nextIncarnation);
    return new ClusterView(
        epoch,
        stage,
        reached,
        nextIncarnation,
        members,
        events,
        arbitrate,
        winner,
        owner,
        reports,
        cause);
  }

  private static MembershipViewEntry member(TextRecordReader lines, List<String> words) {
    return new MembershipViewEntry(
        parseIncarnation(lines, words.get(0)),
        lines.parseEnum(words.get(1), MembershipViewEntry.State.class),
        lines.parseNumber(words.get(2), Long.MIN_VALUE, Long.MAX_VALUE),
        lines.parseNumber(words.get(3), 1, Integer.MAX_VALUE),
        optionalField(words.get(4)).map(stage -> lines.parseEnum(stage, Stage.class)),
        lines.parseEnum(words.get(5), MembershipViewEntry.Vote.class),
        lines.parseFlag(words.get(6), "vouched", NONE));
  }

  private static MemberEvent event(TextRecordReader lines, List<String> words, long epoch) {
    return new MemberEvent(
        lines.parseNumber(words.get(0), 1, epoch),
        lines.parseEnum(words.get(1), MemberEvent.Kind.class),
        parseIncarnation(lines, words.get(2)));
  }

  private static UnreachableReport unreachableReport(TextRecordReader lines, List<String> words) {
    return new UnreachableReport(
        parseIncarnation(lines, words.get(0)), parseIncarnation(lines, words.get(1)));
  }

  private static void checkMembers(List<MembershipViewEntry> members, long nextIncarnation) {
    Set<Long> numbers = new HashSet<>();
    int before = 0;
    for (MembershipViewEntry member : members) {
      if (member.id().node() <= before) {
        throw new IllegalArgumentException(
            "the members in the stored view are not sorted: " + member.id());
      }
      before = member.id().node();
      if (member.id().number() >= nextIncarnation || !numbers.add(member.id().number())) {
        throw new IllegalArgumentException(
            "invalid or duplicate incarnation number: " + member.id());
      }
    }
  }

  private static Optional<String> optionalField(String word) {
    return word.equals(NONE) ? Optional.empty() : Optional.of(word);
  }
}
