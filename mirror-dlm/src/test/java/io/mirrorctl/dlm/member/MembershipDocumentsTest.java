package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import org.assertj.core.api.Assertions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests that the documented format of the entries matches the code. */
class MembershipDocumentsTest {
  private static final Path FORMATS = Path.of("../docs/reference/formats.md");

  private static Bytes example(String name) throws IOException {
    var block = Pattern.compile("```" + name + "\n(.*?)```", Pattern.DOTALL);
    var found = block.matcher(Files.readString(FORMATS));
    assertThat(found.find()).isTrue();
    return Bytes.utf8(found.group(1));
  }

  @Test
  void theExamplesAreDecodedAndEncodedToTheSameBytes() throws Exception {
    Bytes view = example("view");
    assertThat(ClusterViewCodec.encode(ClusterViewCodec.decode("v", view))).isEqualTo(view);
    Bytes cluster = example("cluster");
    assertThat(StoredClusterSettings.decode("c", cluster).encode()).isEqualTo(cluster);
    Bytes fencing = example("fencing");
    assertThat(FencingPolicyRecord.decode("f", fencing).encode()).isEqualTo(fencing);
    Bytes member = example("member");
    assertThat(NodeMembershipRecord.decode("m", member).encode()).isEqualTo(member);
  }

  @Test
  void theExampleViewDecodesToTheDocumentedValues() throws Exception {
    ClusterView view = ClusterViewCodec.decode("v", example("view"));
    assertThat(view.epoch()).isEqualTo(12);
    assertThat(view.stage()).isEqualTo(Stage.CLEAN_UP_1);
    assertThat(view.nextIncarnation()).isEqualTo(10);
    assertThat(view.winner()).contains(new Incarnation(1, 7));
    assertThat(view.owner()).isEmpty();
    assertThat(view.active()).containsExactly(new Incarnation(1, 7), new Incarnation(3, 9));
    assertThat(view.dead()).containsExactly(new Incarnation(2, 8));
    MembershipViewEntry three = view.node(3).orElseThrow();
    assertThat(three.state()).isEqualTo(MembershipViewEntry.State.JOINING);
    assertThat(three.session()).isEqualTo(-144115188075855872L);
    assertThat(three.leaseLength().toMillis()).isEqualTo(6_000);
    assertThat(three.completedStage()).contains(Stage.CLEAN_UP_1);
    assertThat(three.fenceConfirmed()).isTrue();
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      value = {
        "mirrorctl-view 1 | mirrorctl-view 2 | version 2 of the format mirrorctl-view",
        "mirrorctl-view 1 | mirrorctl-cluster 1 | line 1 should be \"mirrorctl-view\"",
        "epoch 12 | epoch 012 | in plain decimal notation",
        "epoch 12 | epoch -1 | it must be 0 to",
        "epoch 12 | epoch twelve | \"twelve\" is not a number",
        "stage CLEAN_UP_1 | stage CLEANING | \"CLEANING\" is not known",
        "arbitrate yes | arbitrate maybe | is neither \"yes\" nor \"no\"",
        "winner 1/7 | winner 1 | \"1\" is not of the form node/incarnation",
        "member 1/7 | member 4/7 | the members in the stored view are not sorted",
        "member 1/7 | member 1/9 | invalid or duplicate incarnation number",
        "member 3/9 | member 3/10 | invalid or duplicate incarnation number",
        "9000 NEW_VIEW WON - | 9000 NEW_VIEW WON | found 6 values, expected 7",
        "accuses 1/7 3/9 | denies 1/7 3/9 | was not expected",
      })
  void aBrokenViewIsRefusedByName(String was, String is, String why) throws Exception {
    Bytes broken = Bytes.utf8(example("view").text().replace(was.strip(), is.strip()));
    Assertions.assertThatThrownBy(() -> ClusterViewCodec.decode("/cluster/view", broken))
        .isInstanceOf(UnreadableRecordException.class)
        .hasMessageStartingWith("/cluster/view: ")
        .hasMessageContaining(why.strip());
  }

  @Test
  void exitCodesAreThoseOfTheCommands() {
    assertThat(MembershipResultCode.values()).allMatch(s -> s.exitCode() >= 0 && s.exitCode() <= 4);
    assertThat(HaltCode.values()).allMatch(h -> h.exitCode() > 0 && h.exitCode() <= 4);
  }
}
