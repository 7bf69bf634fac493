package io.mirrorctl.node.daemon;

import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.json.JsonMapper;

/** The JSON settings and limits for the control socket. */
public final class ControlSocketJsonSettings {
  /** The maximum size of a request, including its line break. */
  public static final int MAX_REQUEST_BYTES = 64 << 10;

  private static final int MAX_DEPTH = 16;

  /** The JSON mapper for both the client and the node. The mapper rejects unknown keys. */
  public static final JsonMapper MAPPER =
      JsonMapper.builder(
              JsonFactory.builder()
                  .streamReadConstraints(
                      StreamReadConstraints.builder().maxNestingDepth(MAX_DEPTH).build())
                  .build())
          .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .disable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
          .build();

  private ControlSocketJsonSettings() {}
}
