<!-- Standard output is for the events that the tests read. -->
<configuration>
  <appender name="stderr" class="ch.qos.logback.core.ConsoleAppender">
    <target>System.err</target>
    <encoder><pattern>%d{HH:mm:ss.SSS} %level %logger{0}: %msg%n%ex{3}</pattern></encoder>
  </appender>
  <root level="${CLIENT_LOG_LEVEL:-WARN}"><appender-ref ref="stderr"/></root>
</configuration>
