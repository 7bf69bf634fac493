package io.mirrorctl.node.image;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the names of backups, which an import also reads from the headers of their files. */
class BackupNameFuzzTest {
  @TestFactory
  Stream<DynamicTest> aNameIsUnderstoodOrIgnored() {
    return FuzzTests.of(BackupNameFuzzTest.class);
  }

  static void backupName(byte[] input) {
    String text = new String(input, UTF_8);
    BackupName.tryParse(text)
        .ifPresent(name -> assertThat(name.fileName()).isEqualTo(text).doesNotContain("/", ":"));
  }
}
