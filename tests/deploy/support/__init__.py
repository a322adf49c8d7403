"""What the tests of packages, the image and the chart share."""
