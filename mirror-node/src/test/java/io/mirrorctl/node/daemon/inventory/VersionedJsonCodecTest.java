package io.mirrorctl.node.daemon.inventory;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import java.io.IOException;
import org.junit.jupiter.api.Test;

class VersionedJsonCodecTest {
  record Stored(String name) {}

  @Test
  void aRecordThatAnEditorHasSavedStillOpens() throws IOException {
    var stored = new Stored("é😀");
    String saved = "\uFEFF" + VersionedJsonCodec.encode(stored).replace("\n", "\r\n");

    assertThat(VersionedJsonCodec.decode(saved, Stored.class)).isEqualTo(stored);
    assertThat(VersionedJsonCodec.matches(saved, 1, "name")).isTrue();
  }

  @Test
  void zeroesAreDamageAndNotAnotherEncoding() {
    for (String text : new String[] {"\0".repeat(512), "\0\0{\0", "\0\0\0{\"version\":1}"}) {
      assertThatIOException().isThrownBy(() -> VersionedJsonCodec.decode(text, Stored.class));
      assertThat(VersionedJsonCodec.matches(text, 1, "name")).isFalse();
    }
  }
}
