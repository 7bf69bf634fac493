package io.mirrorctl.dlm.member;

import static io.mirrorctl.dlm.member.MembershipRecordFormat.incarnation;
import static io.mirrorctl.dlm.member.MembershipRecordFormat.word;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.ClusterView.Accusation;
import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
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
    text.line("reached", view.reached().name());
    text.line("next-incarnation", view.nextIncarnation());
    text.line("arbitrate", view.arbitrate() ? "yes" : "no");
    text.line("winner", view.winner().map(MembershipRecordFormat::word).orElse(NONE));
    text.line("owner", view.owner().map(MembershipRecordFormat::word).orElse(NONE));
    text.line("cause", view.cause());
    for (MembershipViewEntry member : view.members()) {
      text.line(
          "member",
          word(member.id()),
          member.state().name(),
          member.session(),
          member.timeoutMillis(),
          member.passed().map(Stage::name).orElse(NONE),
          member.vote().name(),
          member.vouched() ? "vouched" : NONE);
    }
    view.news()
        .forEach(item -> text.line("news", item.epoch(), item.kind().name(), word(item.id())));
    view.accusations().forEach(one -> text.line("accuses", word(one.by()), word(one.of())));
    return Bytes.utf8(text.toString());
  }

  static ClusterView decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, ClusterViewCodec::view);
  }

  private static ClusterView view(TextRecordReader lines) {
    long epoch = lines.number("epoch", 0, Long.MAX_VALUE - 1);
    Stage stage = lines.named(lines.value("stage"), Stage.class);
    Stage reached = lines.named(lines.value("reached"), Stage.class);
    long nextIncarnation = lines.number("next-incarnation", 1, Long.MAX_VALUE - 1);
    boolean arbitrate = lines.flag(lines.value("arbitrate"), "yes", "no");
    Optional<Incarnation> winner = given(lines.value("winner")).map(id -> incarnation(lines, id));
    Optional<Incarnation> owner = given(lines.value("owner")).map(id -> incarnation(lines, id));
    String cause = lines.value("cause");
    List<MembershipViewEntry> members = lines.all("member", 7, words -> member(lines, words));
    List<MemberEvent> news = lines.all("news", 3, words -> news(lines, words, epoch));
    List<Accusation> accusations = lines.all("accuses", 2, words -> accusation(lines, words));
    checkMembers(members, nextIncarnation);
    return new ClusterView(
        epoch,
        stage,
        reached,
        nextIncarnation,
        members,
        news,
        arbitrate,
        winner,
        owner,
        accusations,
        cause);
  }

  private static MembershipViewEntry member(TextRecordReader lines, List<String> words) {
    return new MembershipViewEntry(
        incarnation(lines, words.get(0)),
        lines.named(words.get(1), MembershipViewEntry.State.class),
        lines.parsed(words.get(2), Long.MIN_VALUE, Long.MAX_VALUE),
        lines.parsed(words.get(3), 1, Integer.MAX_VALUE),
        given(words.get(4)).map(stage -> lines.named(stage, Stage.class)),
        lines.named(words.get(5), MembershipViewEntry.Vote.class),
        lines.flag(words.get(6), "vouched", NONE));
  }

  private static MemberEvent news(TextRecordReader lines, List<String> words, long epoch) {
    return new MemberEvent(
        lines.parsed(words.get(0), 1, epoch),
        lines.named(words.get(1), MemberEvent.Kind.class),
        incarnation(lines, words.get(2)));
  }

  private static Accusation accusation(TextRecordReader lines, List<String> words) {
    return new Accusation(incarnation(lines, words.get(0)), incarnation(lines, words.get(1)));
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

  private static Optional<String> given(String word) {
    return word.equals(NONE) ? Optional.empty() : Optional.of(word);
  }
}
