package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TargetMessagesTest {
  @Test
  void aPercentSignInAnArrayNameIsPrintedLiterally() {
    assertThat(new TargetChangeRequest.Map("iqn.2026-01.com.example:t", "50%s").typed())
        .isEqualTo("target map iqn.2026-01.com.example:t 50%s");
  }

  @Test
  void aDamagedLabelNumberIsNotReportedAsATargetDefinition(@TempDir Path directory)
      throws IOException {
    var array = new UUID(1, 2);
    Path file = Files.writeString(directory.resolve(array + ".card"), "x");
    try (var store = new FileTargetStore(directory)) {
      assertThatThrownBy(() -> store.lastLabelSequence(array))
          .hasMessageContainingAll(file.toString(), "LUN label")
          .hasMessageNotContaining("create the target again");

      Files.writeString(file, "7\n");
      assertThat(store.lastLabelSequence(array)).isEqualTo(7);
    }
  }
}
