package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Map;
import org.junit.jupiter.api.Test;

class ShortDiskNamesTest {
  private final ShortDiskNames names =
      new ShortDiskNames(
          Map.of(
              "h1:sdb", "nbd://10.0.0.1:10810/sdb",
              "h2:sdb", "nbds://[fd00::2]:10810/sdb",
              "h1:san", "nbd://san/san",
              "h2:san", "nbd://san/san",
              "h3:a;b", "nbd://10.0.0.3/a%3Bb"));

  @Test
  void urlsInSentencesAreReplacedWithOrWithoutTls() {
    assertThat(names.shorten("nbds://10.0.0.1:10810/sdb, (nbd://[fd00::2]:10810/sdb)."))
        .isEqualTo("h1:sdb, (h2:sdb).");
  }

  @Test
  void otherUrlsAndAmbiguousOrUnsafeNamesAreKept() {
    String text = "nbd://10.0.0.1:10810/sdb1 nbd://san/san nbd://10.0.0.3/a%3Bb nbd://[$1 /dev/sdb";
    assertThat(names.shorten(text)).isEqualTo(text);
    assertThat(names.find("/dev/sdb")).isEmpty();
  }
}
