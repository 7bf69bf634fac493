package io.mirrorctl.manual;

import java.nio.file.Path;
import org.assertj.core.api.SoftAssertions;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests that the committed reference pages match those generated from the current code. */
@Tag("slow")
class ReferencePagesTest {
  private static final Path COMMITTED = Path.of("../docs/reference");

  private static final String WHAT_TO_DO =
      "%s is not as the code has it. Scripts rely on what is there: names and keys may be added, not"
          + " changed. To write the pages anew:%n"
          + "mvn -q package -Dmaven.test.skip -Preference -pl mirror-manual -am";

  @Test
  void committedPagesMatchTheGeneratedOnes() {
    var all = new SoftAssertions();
    ReferencePages.texts()
        .forEach((file, text) ->
            all.assertThat(COMMITTED.resolve(file)).as(WHAT_TO_DO, file).hasContent(text));
    all.assertAll();
  }
}
