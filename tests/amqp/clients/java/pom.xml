<!-- RabbitMQ's Java client. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>varve</groupId>
  <artifactId>amqp-test-clients</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>com.rabbitmq</groupId>
      <artifactId>amqp-client</artifactId>
      <version>5.38.0</version>
    </dependency>
  </dependencies>
</project>
