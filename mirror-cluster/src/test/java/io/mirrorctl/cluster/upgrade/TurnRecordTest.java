package io.mirrorctl.cluster.upgrade;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class TurnRecordTest {
  @Test
  void theLayoutIsTheDocumentedOne() {
    var held = new TurnRecord(Optional.of("h1"), Set.of("node h1", "array h1 vol 1"));
    Bytes text =
        Bytes.utf8("mirrorctl-upgrade 1\nhost h1\nrestore array h1 vol 1\nrestore node h1\n");
    assertThat(held.encode()).isEqualTo(text);
    assertThat(TurnRecord.decode(text)).contains(held);
    assertThat(TurnRecord.decode(Bytes.utf8("mirrorctl-upgrade 1\n"))).contains(TurnRecord.FREE);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "mirrorctl-upgrade 2\n",
        "mirrorctl-upgrade 1\nhost h1",
        "mirrorctl-upgrade 1\nhost \n",
        "mirrorctl-upgrade 1\nhost h1\nhost h2\n",
        "mirrorctl-upgrade 1\nrestore node h1\n",
        "mirrorctl-upgrade 1\nowner h1\n"
      })
  void anythingElseIsNotMistakenForAFreeTurn(String text) {
    assertThat(TurnRecord.decode(Bytes.utf8(text))).isEmpty();
  }
}
