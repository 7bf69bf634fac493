package io.mirrorctl.ha;

import com.google.common.base.Throwables;
import java.util.function.BiFunction;

/**
 * Runs a {@link HeadWorld} with the classes of its own loader; gives what did not hold, null if all
 * did. In the profile {@link #CALM} nothing goes wrong; {@link #ALONE} is a {@link LoneHeadWorld}.
 */
public final class HeadLife implements BiFunction<String, Long, String> {
  static final String CALM = "calm";
  static final String TROUBLED = "troubled";
  static final String ALONE = "alone";

  @Override
  public String apply(String profile, Long seed) {
    try {
      if (profile.equals(ALONE)) {
        new LoneHeadWorld(seed, false).run();
      } else {
        new HeadWorld(seed, profile.equals(CALM)).run();
      }
      return null;
    } catch (AssertionError e) {
      return Throwables.getRootCause(e).getMessage();
    }
  }
}
