package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import tools.jackson.databind.json.JsonMapper;

class ProblemTest {
  private static final String RELEASED_KEYS =
      """
      "code":"node-down","severity":%s,"array":"","subject":"h3","nodes":["h1"],
      "since":"2026-01-01T00:00:00Z","message":"m","advice":"a","command":"c"
      """
          .formatted(JsonMapper.shared().writeValueAsString(ProblemCode.NODE_DOWN.severity()));

  @Test
  void theMessageOfAnEarlierReleaseIsTheHeadline() {
    Problem problem = JsonMapper.shared().readValue("{" + RELEASED_KEYS + "}", Problem.class);

    assertThat(problem.headline()).isEqualTo("m");
    assertThat(problem.details()).isEmpty();
    assertThat(problem.commandLine()).contains("c");
    assertThat(JsonMapper.shared().writeValueAsString(problem)).doesNotContain("host");
  }

  @Test
  void allKeysSurviveTheWayToAnotherNode() {
    String json =
        """
        {%s,"headline":"h","automatic":"a","host":"h2","details":["d"]}
        """
            .formatted(RELEASED_KEYS);
    JsonMapper mapper = JsonMapper.shared();

    String forwarded = mapper.writeValueAsString(mapper.readValue(json, Problem.class));

    assertThat(mapper.readTree(forwarded)).isEqualTo(mapper.readTree(json));
  }
}
